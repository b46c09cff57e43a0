import { expect, test } from 'vitest'
import { JoinedRotation } from '#actors/log/append/joined-rotation.js'

/** A rotation whose load has lasted long enough for common partitions. */
function loaded(partitions: number): JoinedRotation {
  const rotation = new JoinedRotation()
  partitionsOf(partitions, [Array(16 * partitions - 1).fill(0)], rotation)
  return rotation
}

/** The partitions of each callback's records, in turns whose callbacks append this many records without a key. */
function partitionsOf(partitions: number, turns: number[][], rotation = loaded(partitions)): string[] {
  let next = 0
  return turns.flatMap((callbacks, turn) => {
    if (turns[turn - 1]?.length > 1) next = rotation.enter(next, partitions)
    const used = callbacks.map((records) => {
      const chosen = Array.from({ length: records }, (_, record) => (next + record) % partitions)
      next = rotation.rewind((next + records) % partitions, partitions)
      return chosen.join('')
    })
    next = rotation.leave(next, partitions)
    return used
  })
}

test('turns of one callback rotate as always', () => {
  expect(partitionsOf(4, [[3], [2], [1], [0], [3]]).join('')).toBe('012301230')
})

test('further callbacks begin at a common partition', () => {
  expect(partitionsOf(8, [[1, 1, 1], [2, 2], [1], [1]]).join()).toBe('0,1,1,12,12,1,1')
})

test('a load first rotates as always, and so does the next one after a gap', () => {
  const rotation = new JoinedRotation()
  const burst = () => partitionsOf(2, Array(3).fill(Array(12).fill(1)), rotation).join('')
  expect(burst()).toBe(`${'01'.repeat(16)}0000`)
  rotation.begin(100)
  expect(burst()).toBe(`${'0'.repeat(24)}${'1'.repeat(12)}`)
  rotation.begin(201)
  expect(burst().slice(0, 32)).toBe('01'.repeat(16))
})

test.each([
  ['bursts of 20', [Array(16).fill(1), Array(4).fill(1)]],
  ['one record without a key among 32', [[1, ...Array(15).fill(0)], Array(16).fill(0)]],
  ['a last callback that reaches all partitions', [[...Array(15).fill(1), 4]]],
])('the partitions get equal shares of %s', (_, turns) => {
  const used = partitionsOf(4, Array(1920).fill(turns).flat()).join('')
  for (const partition of '0123') expect((used.split(partition).length - 1) / used.length).toBeCloseTo(0.25, 2)
})
