import type { Walrus } from '@walrus-log/actors'
import { BATCH_HEADER_BYTES, decodeRecords, NAMED_PRODUCER_ID_MIN, QUEUE_PRODUCER_ID, Region } from '@walrus-log/core'
import { expect, test, vi } from 'vitest'
import { ReplicatedQueueLog } from '#cluster/node/api/queue-log.js'
import { batchOf } from '#cluster/replication/values.js'
import { endOf, story } from '../denials-scene.js'
import { QUEUE, queueStory } from './scene.js'

const FORBIDDEN = { code: 'FORBIDDEN' }
const open = (walrus: Walrus) => walrus.queue(QUEUE)

test(
  'a producer adds and cancels, a consumer works and reads, and only an admin changes a queue',
  story(1, async (scene) => {
    const [producer, consumer, admin] = [
      await scene.application('producer', { produce: [QUEUE] }),
      await scene.application('consumer', { consume: [QUEUE] }),
      await scene.application('admin', { admin: [QUEUE] }),
    ]
    expect(await consumer((walrus) => endOf(open(walrus)))).toMatchObject(FORBIDDEN)
    expect(scene.world.nodes[0].node!.parts.catalog.features).not.toContain('queues')
    const added = await producer(async (walrus) => {
      const jobs = await open(walrus)
      await walrus.transaction((tx) => tx.append(jobs.topic, 'transacted', { key: 'transacted' }))
      return [
        (await jobs.add('now', { id: 'now' })).isNew,
        (await jobs.add('again', { id: 'now' })).isNew,
        (await jobs.add('delayed', { id: 'delayed', afterMs: 1000 })).isNew,
        (await jobs.add('recurring', { id: 'recurring', everyMs: 3_600_000 })).isNew,
        (await jobs.add('cancelled', { id: 'cancelled' })).isNew && (await jobs.cancel('cancelled')),
      ]
    })
    expect(added).toEqual([true, false, true, true, true])
    await admin((walrus) => walrus.queue(QUEUE, { concurrency: 2 }))
    const results = await consumer(async (walrus) => {
      const jobs = await walrus.queue(QUEUE, { concurrency: 2 })
      const worker = jobs.work((input) => input)
      const results = await Promise.all(['now', 'delayed', 'transacted'].map((id) => jobs.result(id)))
      await worker.close()
      return results
    })
    expect(results).toEqual(['now', 'delayed', 'transacted'])

    const refused = (walrus: Walrus) =>
      walrus.queue(QUEUE, { concurrency: 2 }).then(async (jobs) => {
        const calls = {
          add: () => jobs.add('input'),
          cancel: () => jobs.cancel('now'),
          get: () => jobs.get('now'),
          counts: () => jobs.counts(),
          pause: () => jobs.pause(),
          configure: () => walrus.queue(QUEUE, { concurrency: 3 }),
          retry: () => jobs.retry('cancelled'),
          clear: () => jobs.clear('done'),
        }
        const names: string[] = []
        for (const [name, call] of Object.entries(calls))
          await call().catch((error) => names.push(error.code === 'FORBIDDEN' ? name : String(error)))
        return names.join(' ')
      })
    expect(await producer(refused)).toBe('get counts pause configure retry clear')
    expect(await consumer(refused)).toBe('add cancel pause configure retry clear')
    expect(await admin(refused)).toBe('')
    const working = producer(async (walrus) => endOf((await open(walrus)).work(() => {}).closed))
    expect(await working).toMatchObject(FORBIDDEN)
  }),
)

test(
  'a producer gives a new queue its limits, also beside another, but cannot change them',
  story(1, async (scene) => {
    const [producer, consumer] = [
      await scene.application('producer', { produce: [QUEUE, 'empty'] }),
      await scene.application('consumer', { consume: [QUEUE, 'empty'] }),
    ]
    const limit = (walrus: Walrus, name = QUEUE, concurrencyPerTenant = 2) =>
      walrus.queue(name, { concurrencyPerTenant })
    await producer((walrus) => Promise.all([limit(walrus), limit(walrus)]))
    const { settings } = await consumer(async (walrus) => (await limit(walrus)).admin.status())
    expect(settings.concurrencyPerTenant).toBe(2)
    expect(await producer((walrus) => endOf(limit(walrus, QUEUE, 3)))).toMatchObject(FORBIDDEN)

    await producer((walrus) => walrus.queue('empty'))
    expect(await consumer((walrus) => endOf(limit(walrus, 'empty')))).toMatchObject(FORBIDDEN)
    const refusals = await producer(async (walrus) => {
      const queue = await walrus.queue('empty')
      const { name: topic, createdAt: createdMs } = queue.topic.config
      const pause = { op: 'configure', topic, createdMs, settings: { isPaused: true }, isOpening: true } as const
      const paused = await endOf(queue.topic.parts.client.control.queue(pause))
      await queue.add('input')
      return [paused, await endOf(limit(walrus, 'empty'))]
    })
    expect(refusals).toMatchObject([FORBIDDEN, FORBIDDEN])
  }),
)

test("no client can append under the service's producer id, or remove a queue's records", () =>
  queueStory(1, async (scene) => {
    const { world } = scene
    const [node] = world.nodes
    await (await scene.holder()).finish()
    await scene.add('a')
    await scene.results('a')
    const before = await scene.partition()
    const partition = `${QUEUE}/0`
    const { createdMs } = scene.request({})
    const origin = { producerId: QUEUE_PRODUCER_ID, producerEpoch: 0, sequenceFirst: 0, timestampMs: 1 }
    const batch = batchOf([{ value: null, key: Buffer.from('key') }], origin)
    const calls: Parameters<typeof scene.ask>[1][] = [
      (node) => node.append(partition, { batch, isFirst: true, isEntry: true } as never),
      (node) => node.appendAll(partition, [true], batch),
      (node) => node.openProducer(partition, QUEUE_PRODUCER_ID, 1),
      (node) => node.resumeProducer(partition, QUEUE_PRODUCER_ID, 1),
      (node) => node.trim(partition, 1),
      (node) => node.trimAs(partition, 1, 'owner'),
      (node) => node.trimAs(partition, 1, 'user'),
      ...[{ owner: null }, { cleanup: 'compact' }, { retention: { bytes: 1 } }, { partitions: 2 }].flatMap(
        (request): typeof calls => [
          (node) => node.alterTopic(QUEUE, request as never, createdMs),
          (node) => node.openTopic(QUEUE, request as never),
        ],
      ),
    ]
    const refusal = { code: expect.stringMatching(/^(INVALID_ARGUMENT|TOPIC_MISMATCH)$/) }
    for (const call of calls) expect(await endOf(scene.ask(node, call)), String(call)).toMatchObject(refusal)
    expect(await scene.partition()).toEqual(before)
  }))

test('a copy of an entry that a client appends, schedules or commits is only a job', () =>
  queueStory(1, async (scene) => {
    const { world } = scene
    const [node] = world.nodes
    const append = vi.spyOn(ReplicatedQueueLog.prototype, 'append')
    await scene.with((jobs) => jobs.pause())
    const region = Region.allocate(1024)
    region.u8.set(append.mock.calls[0][0])
    append.mockRestore()
    const [{ key, headers }] = decodeRecords(region, 0)
    await scene.with((jobs) => jobs.resume())

    const { topic, createdMs } = scene.request({})
    const record = { key, headers, value: null }
    const origin = { producerId: NAMED_PRODUCER_ID_MIN, producerEpoch: 0, sequenceFirst: 0, timestampMs: 1 }
    const batch = batchOf([record], origin)
    await scene.ask(node, (node) => node.append(`${QUEUE}/0`, { batch, isFirst: true }))
    const items = [{ ...record, dueMs: 0, partition: 0 }]
    await scene.ask(node, (node) => node.schedule({ topic, createdMs, client: 1, request: 1, items, cancels: [] }))
    const records = { records: batch.slice(BATCH_HEADER_BYTES), recordCount: 1, timestampFirst: 1, timestampMax: 1 }
    const batches = [{ topic, createdMs, partition: 0, ...records }]
    const transaction = { name: 'a', number: 1, dateMs: world.clock.dateMs(), source: null, cursors: [] }
    await scene.ask(node, (node) => node.transact({ ...transaction, batches, awaitsRecords: true }))
    await world.pass(1000)
    expect((await scene.partition()).next).toBeGreaterThanOrEqual(5)
    world.kill(node, false)
    world.start(node)
    // The three records have the same key, and so the same id.
    expect(await scene.with((jobs) => jobs.counts())).toMatchObject({ waiting: 1, isPaused: false })
  }))

test('a topic that is not a queue gets no service', () =>
  queueStory(1, async (scene) => {
    const [node] = scene.world.nodes
    const { createdMs } = await scene.ask(node, (node) => node.openTopic('plain', {}))
    const asked = scene.ask(node, (node) => node.queue({ op: 'counts', topic: 'plain', createdMs }))
    await expect(asked).rejects.toMatchObject({ code: 'TOPIC_MISMATCH' })
  }))
