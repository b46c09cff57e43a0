import { Readable } from 'node:stream'
import { afterEach, expect, test, vi } from 'vitest'
import type { LogRecord, ReadOptions, Topic } from '#actors/index.js'
import { WindowStore } from '#actors/log/pool/window-store.js'
import { PoolSource } from '#actors/log/read/file-sources.js'
import { SharedWaits } from '#actors/runtime/lanes/shared-waits.js'
import { Walrus } from '#actors/walrus/walrus.js'
import { openInlineLog, readAll } from './fixture.js'

afterEach(() => void vi.restoreAllMocks())

async function find(topic: Topic<Uint8Array>, offset: number): Promise<LogRecord<Uint8Array>> {
  for await (const batch of topic.read()) for (const record of batch) if (record.offset === offset) return record
  throw new Error(`no record has offset ${offset}`)
}

/** Returns a function that counts the distinct windows that readers have been given. */
function watchWindows(): () => number {
  const { mock } = vi.spyOn(WindowStore.prototype, 'takeWindow')
  return () => new Set(mock.results.map(({ value }) => value)).size
}

test('reads that are left early reuse their memory, and their last records stay valid', async () => {
  const walrus = await openInlineLog(undefined, {}, Walrus)
  const topic = await walrus.topic<Uint8Array>('t', { codec: 'bytes' })
  const producer = topic.producer()
  for (let at = 0; at < 40; at++) await producer.append(new Uint8Array(50_000).fill(at))
  const windows = watchWindows()
  const rings = vi.spyOn(WindowStore.prototype, 'takeRing')
  const kept: { record: LogRecord<Uint8Array>; view: Uint8Array }[] = []
  for (let read = 0; read < 120; read++) {
    const record = await find(topic, (read * 13) % 40)
    kept.push({ record, view: record.value })
  }
  expect(windows()).toBeLessThan(12)
  expect(new Set(rings.mock.results.map(({ value }) => value)).size).toBeLessThan(20)
  for (const { record, view } of kept)
    expect([view[0], view.at(-1), record.value[0]]).toEqual(Array(3).fill(record.offset))
})

test('a lookup reads only its batch, and a read that goes on from there returns every later record', async () => {
  const walrus = await openInlineLog(undefined, {}, Walrus)
  const topic = await walrus.topic<Uint8Array>('t', { codec: 'bytes' })
  const valuesOf = (batch: number) => [0, 1].map((index) => new Uint8Array(40_000).fill(2 * batch + index))
  // An open segment gets its first index entries at 8 MiB.
  for (let batch = 0; batch < 120; batch++) await topic.appendBatch(valuesOf(batch))
  const firstBytes = async (options: ReadOptions): Promise<number[]> =>
    (await readAll(topic, options)).map(({ value }) => value[0])
  const fills = vi.spyOn(PoolSource.prototype, 'fill')
  const rings = vi.spyOn(WindowStore.prototype, 'takeRing')
  for (const from of [10, 11, 12]) expect(await firstBytes({ from, to: from + 1 })).toEqual([from])
  const windows = await Promise.all(fills.mock.results.map(({ value }) => value))
  expect(windows.map(({ bytes }) => bytes)).toEqual(Array(3).fill(96 + 2 * 40_016))
  expect(rings).not.toHaveBeenCalled()
  expect(await firstBytes({ from: 11 })).toEqual(Array.from({ length: 229 }, (_, index) => 11 + index))
  expect(rings).toHaveBeenCalled()
})

test('reads of many partitions reuse their memory', async () => {
  const walrus = await openInlineLog(undefined, {}, Walrus)
  const topic = await walrus.topic<string>('t', { codec: 'utf8', partitions: 16 })
  await Promise.all(Array.from({ length: 16 }, (_, partition) => topic.producer({ partition }).append('record')))
  const windows = watchWindows()
  for (let read = 0; read < 5; read++) for await (const batch of topic.read()) expect(batch.count).toBe(1)
  expect(windows()).toBe(16)
})

test('scans with reuseMemory reuse it, unless a result refers to it', async () => {
  const walrus = await openInlineLog(undefined, {}, Walrus)
  const topic = await walrus.topic<string>('t', { codec: 'utf8', partitions: 2 })
  for (const partition of [0, 1]) await topic.producer({ partition }).append(`record ${partition}`)
  type Part = { isReused: boolean; views: Map<string, Uint8Array> }
  const module = new URL('../workers/scan-first.js', import.meta.url)
  const scan = async (partition: number, args: boolean) =>
    (await walrus.scan<Part>('t', module, { partition, args, threads: 1, reuseMemory: true, reduce: (part) => part }))!
  const parts = [await scan(0, false), await scan(0, true), await scan(1, false)]
  expect(parts.map(({ isReused }) => isReused)).toEqual([false, true, false])
  expect(Buffer.from(parts[1].views.get('first')!).toString()).toBe('record 0')
})

test.each([{}, { positions: [] }])(
  'destroying a stream ends a read that waits for records, with %j',
  async (options) => {
    const walrus = await openInlineLog(undefined, {}, Walrus)
    const topic = await walrus.topic<string>('t', { codec: 'utf8' })
    const waits = vi.spyOn(SharedWaits.prototype, 'add')
    for (const error of [undefined, new Error('the client has left')]) {
      waits.mockClear()
      const stream = Readable.from(topic.read({ ...options, follow: true })).resume()
      await expect.poll(() => waits.mock.calls.length).toBeGreaterThan(0)
      const closed = new Promise((resolve) => stream.on('error', () => {}).on('close', resolve))
      stream.destroy(error)
      await closed
      expect(stream.errored).toBe(error ?? null)
    }
  },
)
