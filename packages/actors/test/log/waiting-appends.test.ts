import { expect, onTestFinished, test, vi } from 'vitest'
import { encodeRefusal, unsentError } from '#actors/log/lanes/outcome.js'
import { PartitionLane } from '#actors/log/lanes/partition-lane.js'
import type { Topic } from '#actors/log/topic.js'
import { MemoryLog } from '#actors/testkit/memory-log.js'
import { withTestKit } from '#actors/testkit/with-test-kit.js'

/** Keys of partitions 0 and 1 in a topic that has two. */
const [SILENT, HEALTHY] = [{ key: 'k3' }, { key: 'k0' }]

/** Leaves appends to partition 0 unanswered, until the returned function is called. */
function silencePartition() {
  const { partition } = MemoryLog.prototype
  const silent = { append: () => new Promise(() => {}) }
  const spy = vi.spyOn(MemoryLog.prototype, 'partition').mockImplementation(function (this: MemoryLog, place) {
    return place.partition === 0 ? (silent as never) : partition.call(this, place)
  })
  onTestFinished(() => spy.mockRestore())
  return () => spy.mockRestore()
}

test.each([
  { what: 'room', count: 30, bytes: 100_000, through: (topic: Topic) => topic },
  { what: 'a turn', count: 600, bytes: 1, through: (topic: Topic) => topic.producer() },
])('appends that wait for $what fail at the first timeout of their own partition', ({ count, bytes, through }) =>
  withTestKit(
    async ({ walrus, until, advance }) => {
      const topic: Topic = await walrus.topic('events', { partitions: 2 })
      const value = new Uint8Array(bytes)
      const restore = silencePartition()
      const codes: string[] = []
      const appends = Array.from({ length: count }, () =>
        through(topic)
          .append(value, SILENT)
          .catch(({ code }) => codes.push(code)),
      )
      const other = through(topic).append(value, HEALTHY)
      await until(appends[0])
      await advance(1000)
      expect(codes).toHaveLength(count)
      expect([codes[0], codes.at(-1)]).toEqual(['UNKNOWN_OUTCOME', 'NO_QUORUM'])
      expect(await other).toMatchObject({ partition: 1, offset: 0 })
      restore()
      const later = await Promise.all(appends.map(() => through(topic).append(value, SILENT)))
      expect(Math.max(...later.map(({ offset }) => offset))).toBe(count - 1)
    },
    { eventsMax: 1_000_000 },
  ),
)

test('aborted appends to a full lane do not delay later ones to another partition', () =>
  withTestKit(async ({ walrus }) => {
    const topic = await walrus.topic('events', { partitions: 2 })
    silencePartition()
    const abort = new AbortController()
    const options = { ...SILENT, signal: abort.signal }
    const aborted = Promise.allSettled(Array.from({ length: 30 }, () => topic.append(new Uint8Array(100_000), options)))
    abort.abort()
    await aborted
    expect(await topic.append(new Uint8Array(1), HEALTHY)).toMatchObject({ partition: 1, offset: 0 })
  }))

test('an append that waited behind a timeout of the object store is known not to be stored', () => {
  expect(unsentError(encodeRefusal('unstored'), 'events/0').code).toBe('STORE_UNAVAILABLE')
})

test('a large append that waits for room is not encoded again for each append behind it', () =>
  withTestKit(async ({ walrus }) => {
    const topic = await walrus.topic('events', { codec: 'json' })
    const appends = [topic.append('x'.repeat(2 ** 24))]
    const toJSON = vi.fn(() => 'x'.repeat(2 ** 20))
    appends.push(topic.append({ toJSON }))
    for (let n = 0; n < 50; n++) appends.push(topic.append(n))
    expect((await Promise.all(appends)).map(({ offset }) => offset)).toEqual([...appends.keys()])
    expect(toJSON).toHaveBeenCalledTimes(2)
  }))

test('appends to many partitions do not each poll all lanes of their producer', () =>
  withTestKit(async ({ walrus }) => {
    const partitions = 20
    const producer = (await walrus.topic('events', { partitions })).producer()
    const appendToAll = () => Promise.all(Array.from({ length: partitions }, () => producer.append(new Uint8Array(1))))
    await appendToAll()
    const collect = vi.spyOn(PartitionLane.prototype, 'collect')
    onTestFinished(() => collect.mockRestore())
    const appended = appendToAll()
    expect(collect.mock.calls.length).toBeLessThanOrEqual(partitions)
    expect((await appended).map(({ offset }) => offset)).toEqual(Array(partitions).fill(1))
  }))

const WAITS = [
  { what: 'room', count: 40, bytes: 100_000, through: (topic: Topic) => topic },
  { what: 'a turn', count: 340, bytes: 2, through: (topic: Topic) => topic.producer() },
]

test.each(WAITS.flatMap((wait) => (['bytes', 'json', 'msgpack'] as const).map((codec) => ({ ...wait, codec }))))(
  'appends that wait for $what store their arguments as they were during the call ($codec)',
  ({ count, bytes, through, codec }) =>
    withTestKit(async ({ walrus }) => {
      const topic: Topic = await walrus.topic('events', { codec })
      const value = codec === 'bytes' ? new Uint8Array(bytes) : [0, 'x'.repeat(bytes)]
      const options = { key: new Uint8Array(1), headers: { nested: { n: 0 } }, timestamp: new Date(0) }
      const expected: unknown[] = []
      const appends = Array.from({ length: count }, async (_, index) => {
        const n = index % 256
        value[0] = options.key[0] = options.headers.nested.n = options.timestamp.setTime(n)
        const given = index % 5 === 0 ? null : value
        const sender = through(topic)
        const [ack] = index % 2 ? [await sender.append(given, options)] : await sender.appendBatch([given], options)
        expected[ack.offset] = [given && n, n, { nested: { n } }, n]
      })
      await Promise.all(appends)
      const stored: unknown[] = []
      for await (const batch of topic.read())
        for (const { value, key, headers, timestamp } of batch)
          stored.push([value && (value as number[])[0], key?.[0], headers, timestamp])
      expect(stored).toEqual(expected)
    }),
)
