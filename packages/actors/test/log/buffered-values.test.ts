import { expect, test } from 'vitest'
import { withBufferedValues } from '#actors/log/read/buffered-batches.js'

const COUNT = 9
const END = { done: true, value: undefined }

/** Yields 0 to 8. Two of every three values come from the buffer. The generator yields the third, and serves any call queued behind that one. */
function numbers(): { values: AsyncGenerator<number, void, undefined>; taken: number[]; ends: () => number } {
  const taken: number[] = []
  let next = 0
  let isOpen = false
  let ends = 0
  async function* generate(): AsyncGenerator<number, void, undefined> {
    isOpen = true
    try {
      while (next < COUNT) {
        if (next % 3 === 0) await undefined
        yield next++
      }
    } finally {
      isOpen = false
      ends++
    }
  }
  const takeNext = (): number | undefined => {
    if (!isOpen || next % 3 === 0) return undefined
    taken.push(next)
    return next++
  }
  return { values: withBufferedValues(generate(), takeNext), taken, ends: () => ends }
}

test('a loop gets all values in order, and buffered values bypass the generator', async () => {
  const { values, taken, ends } = numbers()
  const given: number[] = []
  for await (const value of values) given.push(value)
  expect(given).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8])
  expect(taken).toEqual([1, 2, 4, 5, 7, 8])
  expect(ends()).toBe(1)
  expect(await values.next()).toEqual(END)
})

test('overlapping calls to next() settle in order, whatever their timing', async () => {
  for (let turns = 0; turns < 6; turns++) {
    const { values } = numbers()
    const settled: unknown[] = []
    const calls: Promise<unknown>[] = []
    for (let call = 0; call < COUNT + 2; call++) {
      calls.push(values.next().then(({ value }) => settled.push(value)))
      for (let turn = 0; turn < turns; turn++) await undefined
    }
    await Promise.all(calls)
    expect(settled).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8, undefined, undefined])
  }
})

test('no value is yielded after return, throw or break, even if more are buffered', async () => {
  const left = numbers()
  for await (const value of left.values) if (value === 1) break
  expect(left.ends()).toBe(1)
  expect(await left.values.next()).toEqual(END)

  const returned = numbers()
  await returned.values.next()
  expect(await Promise.all([returned.values.return(), returned.values.next()])).toEqual([END, END])
  expect(returned.ends()).toBe(1)

  const thrown = numbers()
  await thrown.values.next()
  const error = new Error('of the caller')
  const [refused, after] = await Promise.allSettled([thrown.values.throw(error), thrown.values.next()])
  expect(refused).toEqual({ status: 'rejected', reason: error })
  expect(after).toEqual({ status: 'fulfilled', value: END })
  expect(thrown.ends()).toBe(1)
})
