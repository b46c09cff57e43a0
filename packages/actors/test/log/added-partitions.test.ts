import { once } from 'node:events'
import fs from 'node:fs'
import path from 'node:path'
import { Worker } from 'node:worker_threads'
import { alterTopic, NodeFileSystem } from '@walrus-log/core'
import { expect, onTestFinished, test, vi } from 'vitest'
import { defineJournaledActor, partitionOfKey, type Topic, withTestKit } from '#actors/index.js'
import { WatermarkFollower } from '#actors/log/host/read-only/watermark-follower.js'
import { TaskPool } from '#actors/log/pool/task-pool.js'
import { Walrus as Unbundled } from '#actors/walrus/walrus.js'
import { errorOf, openLog, readAll, temporaryDirectory, workerUrl } from './fixture.js'

const JSON_TOPIC = { codec: 'json', durability: 'os' } as const
const valuesOf = async (topic: Topic<number>): Promise<number[]> =>
  (await readAll(topic)).map(({ value }) => value).sort((one, other) => one - other)
const keyOf = (partition: number, partitions: number): string | undefined =>
  [...'abcdefgh'].find((key) => partitionOfKey(Buffer.from(key), partitions) === partition)

test('a producer in a blocked thread starts to use an added partition', async () => {
  const walrus = await openLog()
  const topic = await walrus.topic<number>('trips', JSON_TOPIC)
  const worker = new Worker(workerUrl('growing'), { workerData: walrus.handle() })
  const exited = once(worker, 'exit')
  await once(worker, 'message')
  const [[count]] = await Promise.all([once(worker, 'message'), topic.alter({ partitions: 2 })])
  await exited
  expect(await valuesOf(topic)).toEqual(Array.from({ length: count }, (_, at) => at))
})

test('a read-only log reads what was appended to a partition while it was opening that partition', async () => {
  const directory = temporaryDirectory()
  const topic = await (await openLog(directory)).topic<number>('trips', JSON_TOPIC)
  const seen = await (await openLog(directory, { readOnly: true }, Unbundled)).topic<number>('trips')
  const [viewed, refreshed] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  const [{ run }, { refresh }] = [TaskPool.prototype, WatermarkFollower.prototype]
  onTestFinished(() => void vi.restoreAllMocks())
  // The view of the empty partition arrives only after the read has refreshed the watermarks.
  vi.spyOn(TaskPool.prototype, 'run').mockImplementation(async function (this: TaskPool, task, options) {
    const reply = await run.call(this, task, options)
    if (!(task as { call?: unknown[] }).call?.includes('viewTopic')) return reply
    viewed.resolve()
    return refreshed.promise.then(() => reply)
  })
  await topic.alter({ partitions: 2 })
  await viewed.promise
  await topic.producer({ partition: 1 }).append(1)
  vi.spyOn(WatermarkFollower.prototype, 'refresh').mockImplementation(async function (this: WatermarkFollower) {
    await refresh.call(this)
    setImmediate(refreshed.resolve)
  })
  expect(await valuesOf(seen)).toEqual([1])
})

test('a read-only log picks up partitions that the writer adds, but cannot add any itself', async () => {
  const directory = temporaryDirectory()
  const topic = await (await openLog(directory)).topic<number>('trips', JSON_TOPIC)
  const reader = await openLog(directory, { readOnly: true })
  const seen = await reader.topic<number>('trips')
  await using consumer = seen.consumer('g', { from: 'end' })
  await consumer.lag()
  const batches = seen.read({ follow: true })
  await topic.producer().append(0)
  await batches.next()
  await consumer.read({ wait: true })
  const waiting = Promise.all([batches.next(), consumer.read({ wait: true })])
  await topic.alter({ partitions: 3 })
  await topic.producer({ partition: 2 }).append(1)
  const [{ value: batch }, records] = await waiting
  expect([batch, ...records]).toMatchObject([{ partition: 2 }, { partition: 2, value: 1 }])
  await batches.return()
  await topic.alter({ partitions: 4 })
  await topic.producer({ partition: 3 }).append(2)
  expect(await valuesOf(seen)).toEqual([0, 1, 2])
  expect((await reader.topic('trips', { partitions: 1 })).config.partitions).toBe(4)
  expect(await errorOf(seen.alter({ partitions: 5 }))).toMatchObject({ code: 'READ_ONLY' })
})

test('a log opens with all partitions even if it stopped before the directories of added partitions were created', async () => {
  const directory = temporaryDirectory()
  const first = await openLog(directory)
  await (await first.topic<number>('trips', JSON_TOPIC)).producer({ producerId: 'p' }).append(0)
  await first.close()
  alterTopic(new NodeFileSystem(), path.join(directory, 'default'), 'trips', { partitions: 2 })
  expect(fs.existsSync(path.join(directory, 'default', 'trips', '1'))).toBe(false)
  const topic = await (await openLog(directory)).topic<number>('trips')
  await topic.producer({ producerId: 'p', partition: 1 }).append(1)
  expect(await valuesOf(topic)).toEqual([0, 1])
})

test('the next backup includes an added partition and its producer sequences', async () => {
  const [walrus, target] = [await openLog(), temporaryDirectory()]
  const topic = await walrus.topic<number>('trips', JSON_TOPIC)
  const producer = topic.producer({ producerId: 'p' })
  await producer.append(0)
  await walrus.backup(target)
  await topic.alter({ partitions: 2 })
  await producer.append(1, { key: keyOf(1, 2) })
  await walrus.backup(target)
  const restored = await (await openLog(target)).topic<number>('trips')
  const successor = restored.producer({ producerId: 'p' })
  await successor.ready()
  expect([await valuesOf(restored), successor.lastSequences]).toEqual([
    [0, 1],
    [0, 0],
  ])
})

test("a subscribed entity handles each record once when its key moves to another partition, and partitions cannot be added to an entity's own topics", () =>
  withTestKit(async (kit) => {
    const { walrus } = kit
    const counter = defineJournaledActor<
      { total(): number; onRecords(records: { value: number }[]): void },
      number,
      number
    >({
      initial: 0,
      apply: (total, amount) => total + amount,
      commands: (_context, { state, persist }) => ({ total: state, onRecords: ([{ value }]) => persist(value) }),
    })
    const counters = await walrus.entities(counter, { topic: 'counters' })
    const topic = await walrus.topic<number>('amounts', { codec: 'json' })
    await walrus.subscribe(topic, counters, { group: 'count' })
    const producer = topic.producer()
    const key = Array.from({ length: 99 }, (_, at) => `${at}`).find((text) =>
      [2, 3].every((count) => partitionOfKey(Buffer.from(text), count) === count - 1),
    )!
    for (const partitions of [1, 2, 3]) {
      await topic.alter({ partitions })
      // All records have offset 0 and the same timestamp, so they differ only in their partition.
      expect(await producer.append(1, { key, timestamp: 1 })).toMatchObject({ partition: partitions - 1, offset: 0 })
      await kit.settle()
    }
    expect(await counters.get(key).ask.total()).toBe(3)
    for (const name of ['counters', 'counters.states', 'counters.inbox', 'counters.answers'])
      await expect((await walrus.topic(name)).alter({ partitions: 9 })).rejects.toThrow(
        'separate keys from their state',
      )
  }))
