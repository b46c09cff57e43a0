import { expect, test } from 'vitest'
import { checkOpenOptions, type OpenOptions } from '#actors/walrus/open-options.js'
import { openFilesBelow, openLog, readValues, temporaryDirectory } from './fixture.js'
import { MovableLog } from './movable-log.js'
import { writerThreads } from './writer-threads.js'

test('many topics can be opened, written, read and closed within a small openFilesMax', async () => {
  const directory = temporaryDirectory()
  const topics = 40
  const openFilesMax = 8
  for (const round of [0, 1]) {
    const walrus = await openLog(directory, { openFilesMax, writerThreadsMax: 2 })
    for (let index = 0; index < topics; index++) {
      const topic = await walrus.topic<string>(`t${index}`, { codec: 'utf8', segmentEntries: 2 })
      await using producer = topic.producer()
      await producer.append(`${round}`)
    }
    // Count only segment files. The lock file is open too, and a directory or one of the reader pool's files may be open briefly.
    const isSegment = (file: string) => file.endsWith('.log')
    expect((openFilesBelow(directory) ?? []).filter(isSegment).length).toBeLessThanOrEqual(openFilesMax)
    for (const index of [0, 1, topics - 1]) {
      const topic = await walrus.topic<string>(`t${index}`)
      await using producer = topic.producer()
      await producer.append('again', { durability: 'disk' })
      const values = await readValues(topic)
      expect(values).toEqual(round === 0 ? ['0', 'again'] : ['0', 'again', '1', 'again'])
    }
    expect(await walrus.topics()).toHaveLength(topics)
    await walrus.close()
    expect(openFilesBelow(directory) ?? []).toEqual([])
  }
})

test('topics and named producers that are opened concurrently are created once and keep their records', async () => {
  const directory = temporaryDirectory()
  const names = Array.from({ length: 60 }, (_, index) => `t${index % 30}`)
  for (const round of [0, 1]) {
    const walrus = await openLog(directory, { openFilesMax: 8, writerThreadsMax: 2 })
    const topics = await Promise.all(names.map((name) => walrus.topic<string>(name, { codec: 'utf8', partitions: 2 })))
    await Promise.all(
      topics.map(async (topic, index) => {
        await using producer = topic.producer({ producerId: `p${index}`, partition: 0 })
        await producer.ready()
        await producer.append(`${round}/${index}`)
      }),
    )
    const all = await Promise.all(topics.slice(0, 30).map((topic) => readValues(topic)))
    all.forEach((values, index) => {
      const sent = [0, 1].slice(0, round + 1).flatMap((of) => [`${of}/${index}`, `${of}/${index + 30}`])
      expect([...values].sort()).toEqual(sent.sort())
    })
    expect(await walrus.topics()).toHaveLength(30)
    await walrus.close()
  }
})

test('a shared log has one writer, unless it is given more', () => {
  const writersOf = (options: OpenOptions): number => checkOpenOptions(options).writerThreadsMax
  expect([writersOf({ shared: true }), writersOf({ shared: { timeoutMs: 5000 } })]).toEqual([1, 1])
  expect(writersOf({ shared: true, writerThreadsMax: 3 })).toBe(3)
})

test('a topic with periodic syncs is not synced while it is idle', async () => {
  const log = await MovableLog.open()
  const { walrus } = log
  const busy = await walrus.topic<string>('busy', { codec: 'utf8', durability: { everyMs: 1 } })
  const idle = await walrus.topic<string>('idle', { codec: 'utf8', durability: { everyMs: 1 } })
  await log.move('idle/0', 1)
  await using producer = busy.producer()
  await using other = idle.producer()
  await other.append('once')
  // Both topics have the same sync interval, so the idle topic's sync was due whenever the busy one was synced.
  const begun = walrus.stats().syncs
  for (let sent = 0; walrus.stats().syncs < begun + 10; sent++) await producer.append(String(sent))
  const idleWriter = walrus.stats().writers.find(({ partitions }) => partitions.includes('idle/0'))!
  expect(idleWriter.partitions).toEqual(['idle/0'])
  expect(idleWriter.syncs).toBeLessThanOrEqual(2)
  await walrus.close()
})

test("topics with durability 'disk' share a second sync thread, and other topics start none", async () => {
  const threads = writerThreads()
  const walrus = await openLog(temporaryDirectory(), { writerThreadsMax: 1 })
  const open = async (name: string, durability: 'os' | 'disk'): Promise<number> => {
    const topic = await walrus.topic<string>(name, { codec: 'utf8', durability })
    // The records are large enough that the writer leaves the sync to the sync threads.
    const acks = await Promise.all(['a', 'b', 'c'].map((letter) => topic.producer().append(letter.repeat(200_000))))
    expect(acks.map(({ durability }) => durability)).toEqual(Array(3).fill(durability))
    expect(await readValues(topic)).toHaveLength(3)
    return threads.alive().length
  }
  expect([await open('a', 'os'), await open('b', 'os')]).toEqual([2, 2])
  expect([await open('c', 'disk'), await open('d', 'disk'), await open('e', 'disk')]).toEqual([2, 3, 3])
  const [, sync] = threads.alive()
  threads.refuse('walrus-sync-0-1')
  // The restart brings back the same number of threads.
  const ended = new Promise((resolve) => sync.once('exit', resolve))
  void sync.terminate()
  await ended
  expect(await open('f', 'disk')).toBe(3)
  await walrus.close()
  expect(threads.alive()).toEqual([])
})
