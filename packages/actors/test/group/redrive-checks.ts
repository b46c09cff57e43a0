// Checks that run on each kind of log: see redriven-copies.test.ts and test/face/deliveries.ts.

import type { ReadOptions, Topic, Walrus } from '@walrus-log/actors'
import { expect } from 'vitest'

/** Waits for a promise that needs time to pass. */
type Wait = <Value>(promise: Promise<Value>) => Promise<Value>

const SUM = `data:text/javascript,export default (batches) => [...batches].flatMap((batch) => [...batch]).reduce((sum, { value }) => sum + value, 0)`

export async function valuesIn<Value>(topic: Topic<Value>, options?: ReadOptions): Promise<Value[]> {
  const values: Value[] = []
  for await (const batch of topic.read(options)) for (const { value } of batch) values.push(value)
  return values
}

export async function checkRedrivenReads(walrus: Walrus, wait: Wait): Promise<void> {
  const sums = await walrus.topic<number>('sums', { codec: 'json' })
  await sums.appendBatch([10, 20, 40])
  const mail = ({ value }: { value: number }) => value > 10 && Promise.reject(new Error('down'))
  await wait(sums.consumer('mail', { follow: false }).each(mail, { deadLetters: 'sums.dead' }))
  const dead = await walrus.topic<number>('sums.dead')
  await wait(dead.redrive({ limit: 1 }))
  await sums.append(80)
  const [{ record }] = (await dead.deadLetters()).letters
  await wait(dead.redrive({ offset: record.offset, value: 41 }))

  for (const options of [{}, { to: 1000 }, { positions: [] }]) {
    expect(await valuesIn(sums, options)).toEqual([10, 20, 40, 80])
    expect(await valuesIn(sums, { ...options, redriven: true })).toEqual([10, 20, 40, 20, 80, 41])
  }
  const { position } = (await Array.fromAsync(sums.read({ positions: [] }))).at(-1)!
  expect(await valuesIn(sums, { positions: [position], redriven: true })).toEqual([])
}

/** Call after `checkRedrivenReads`. The test kit has no scans. */
export async function checkRedrivenScans(walrus: Walrus): Promise<void> {
  const reduce = (total: number, part: number): number => total + part
  expect(await walrus.scan('sums', SUM, { reduce, threads: 1 })).toBe(150)
  expect(await walrus.scan('sums', SUM, { reduce, threads: 1, redriven: true })).toBe(211)
}

export async function checkCompactedLetters(walrus: Walrus, wait: Wait): Promise<void> {
  const docs = await walrus.topic<string>('docs', { codec: 'json', cleanup: 'compact' })
  for (const key of ['a', 'b', 'c']) await docs.append(`${key}1`, { key })
  const fail = () => Promise.reject(new Error('down'))
  await wait(docs.consumer('embed', { follow: false }).each(fail, { deadLetters: 'docs.dead' }))
  await docs.append('b2', { key: 'b' })
  await docs.append(null, { key: 'c' })
  const dead = await walrus.topic<string>('docs.dead')
  const { letters } = await dead.deadLetters()
  expect(await wait(dead.redrive({ dryRun: true }))).toEqual({ redriven: 1, skipped: 0, superseded: 2 })
  const edit = dead.redrive({ offset: letters[0].record.offset, value: 'edited' })
  await expect(wait(edit)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT', field: 'value' })

  expect(await wait(dead.redrive())).toEqual({ redriven: 1, skipped: 0, superseded: 2 })
  expect((await dead.deadLetters()).letters.map(({ record }) => record.keyText)).toEqual(['b', 'c'])
  const handled: unknown[] = []
  await wait(docs.consumer('embed', { follow: false }).each(({ value }) => handled.push(value)))
  expect(handled).toEqual(['b2', null, 'a1'])
  // Compaction will keep only the copy, so it must not be hidden.
  expect((await valuesIn(docs)).slice(-3)).toEqual(handled)
}
