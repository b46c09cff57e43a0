// One valid call of each public method. `calls.test.ts` makes all of them, in this order, in each of several situations.

import {
  type CallOptions,
  defineActor,
  defineJournaledActor,
  type LogRecord,
  type Producer,
  searchTopic,
  type Topic,
  Walrus,
} from 'walrus-log'
import { valuesOf } from '../../packages/cluster/test/support/numbers.js'
import { temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'
import { programUrl } from '../face/hosts.js'

export const DAY_MS = 86_400_000

export const counter = defineJournaledActor<{ add(): Promise<number> }, number, number>({
  initial: 0,
  apply: (count, added) => count + added,
  commands: (_context, { persist }) => ({
    add: () => persist(1, (count) => count),
  }),
})
const sink = defineActor(() => ({ onRecords() {} }))

export const values = async (records: Promise<LogRecord[]>): Promise<unknown[]> =>
  (await records).map(({ value }) => value)
const nameOf = async (topic: Promise<Topic>): Promise<string> => (await topic).name
const ignored = async (result: unknown): Promise<void> => void (await result)

async function sent(producer: Producer<number>, send: () => boolean): Promise<void> {
  while (!send()) await producer.ready()
  await producer.flush()
}

async function toArray<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const found: Item[] = []
  for await (const item of items) found.push(item)
  return found
}

/**
 * The topic `name` has the records 0 to 3. The group `idle` has handled them, except for the dead letters 1 and 2. The queue has
 * the jobs `done` and `later`, and a worker that takes no more.
 */
export async function setScene(walrus: Walrus, name: string) {
  const [topic, dead, entities, queue] = await Promise.all([
    walrus.topic<number>(name, { codec: 'json' }),
    walrus.topic<number>(`${name}.dead`, { codec: 'json' }),
    walrus.entities(counter, { topic: `${name}.counters`, partitions: 1 }),
    walrus.queue<number, number>(`${name}.jobs`),
  ])
  await topic.appendBatch([0, 1, 2, 3], { key: name })
  const refuse = ({ value }: LogRecord<number>): void => {
    if (value === 1 || value === 2) throw new Error('refused')
  }
  await topic.consumer('idle', { follow: false }).each(refuse, { retryMs: [], deadLetters: dead.name })
  await topic.schedule(-1, { id: 'once', afterMs: DAY_MS })
  await dead.schedule(-2, { id: 'daily', everyMs: DAY_MS })
  await entities.get('a').ask.add()
  const [consumer, worker, stage, batchStage, batcher] = ['reader', 'worker', 'stage', 'batchStage', 'batcher'].map(
    (group) => topic.consumer(group, { follow: false }),
  )
  await Promise.all([consumer.lag(), worker.lag(), stage.lag(), batchStage.lag(), batcher.lag()])
  const actor = await walrus.spawn(sink, { name })
  const subscription = await walrus.subscribe(`${name}.counters`, actor, { group: 'watcher', from: 'end' })
  const stored = await walrus.storedEntities(entities.topic)
  const producer = topic.producer()
  await queue.addAll([
    { input: 1, id: 'done' },
    { input: 2, id: 'later', afterMs: DAY_MS },
  ])
  const runner = queue.work((input) => -input)
  runner.closed.catch(() => {})
  await queue.result('done')
  runner.parallel = 0
  const parts = {
    producer,
    consumer,
    worker,
    stage,
    batchStage,
    batcher,
    entities,
    stored,
    actor,
    subscription,
    queue,
    runner,
  }
  return { walrus, name, topic, dead, ...parts }
}

export type Scene = Awaited<ReturnType<typeof setScene>>

/** A call passes `options` on if it takes any, and reduces its result to what can be compared. */
export const CALLS: Record<string, (scene: Scene, options: CallOptions) => unknown> = {
  'Topic.config': ({ topic }) => topic.config,
  'Walrus.transaction': ({ walrus, topic }, options) => walrus.transaction((tx) => tx.append(topic, 4), options),
  'Transaction.append': ({ walrus, topic }) => walrus.transaction((tx) => tx.append(topic, 5, { partition: 0 })),
  'Topic.append': ({ topic }, options) => topic.append(6, options),
  'Topic.appendBatch': ({ topic }, options) => topic.appendBatch([7, 8], options),
  'Topic.producer': ({ topic }) => void topic.producer(),

  'Producer.ready': ({ producer }, options) => producer.ready(options),
  'Producer.readySync': ({ producer }) => producer.readySync(),
  'Producer.append': ({ producer }, options) => producer.append(9, options),
  'Producer.appendBatch': ({ producer }, options) => producer.appendBatch([10], options),
  'Producer.appendSync': ({ producer }) => producer.appendSync(11),
  'Producer.send': ({ producer }) => sent(producer, () => producer.send(11)),
  'Producer.sendEncoded': ({ producer }) => sent(producer, () => producer.sendEncoded(Buffer.from('12'))),
  'Producer.flush': ({ producer }, options) => producer.flush(options),
  'Producer.hasRefusal': ({ producer }) => producer.hasRefusal,
  'Producer.id': ({ producer }) => typeof producer.id,
  'Producer.lastPartition': ({ producer }) => producer.lastPartition,
  'Producer.lastSequence': ({ producer }) => producer.lastSequence,
  'Producer.lastSequences': ({ producer }) => producer.lastSequences,
  'Producer.close': ({ producer }, options) => producer.close(options),

  'Topic.offsets': ({ topic }) => topic.offsets(),
  'Topic.read': ({ topic }, options) => valuesOf(topic, options),
  'Walrus.scan': ({ walrus, topic }, options) =>
    walrus.scan<number[]>(topic, programUrl('values'), { ...options, reduce: (a, b) => [...a, ...b] }),
  searchTopic: async ({ walrus, topic }, options) => (await searchTopic(walrus, topic, options)).end,

  'Topic.consumer': ({ topic }, options) => topic.consumer('brief', options).close(),
  'Consumer.ready': ({ consumer }, options) => consumer.ready(options),
  'Consumer.lag': ({ consumer }, options) => consumer.lag(options),
  'Consumer.lagNow': ({ consumer }) => consumer.lagNow,
  'Consumer.peek': ({ consumer }, options) => values(consumer.peek({ ...options, limit: 2 })),
  'Consumer.read': ({ consumer }, options) => values(consumer.read({ ...options, limit: 2 })),
  'Consumer.putBack': ({ consumer }) => consumer.putBack(),
  'Consumer.seek': ({ consumer }, options) => consumer.seek(3, options),
  'Consumer.commit': ({ consumer }, options) => consumer.commit(options),
  'Consumer.close': ({ consumer }, options) => consumer.close(options),
  'Consumer.pause': ({ worker }) => worker.pause(),
  'Consumer.resume': ({ worker }) => worker.resume(),
  'Consumer.each': ({ worker }) => worker.each(() => {}),
  'Consumer.stats': ({ worker }) => worker.stats(),
  'Consumer.transform': ({ stage }) => stage.transform(() => {}),
  'Consumer.transformBatch': ({ batchStage }) => batchStage.transformBatch(() => {}),
  'Consumer.eachBatch': ({ batcher }) => batcher.eachBatch(() => {}),

  'Topic.createGroup': ({ topic }, options) => topic.createGroup('created', options),
  'Topic.caughtUp': async ({ topic }, options) => {
    await topic.consumer('current', { follow: false }).each(() => {})
    await topic.caughtUp('current', options)
  },
  'Topic.describeGroup': ({ topic }, options) => topic.describeGroup('idle', options),
  'Topic.groups': async ({ topic }, options) => (await topic.groups(options)).map(({ group, lag }) => [group, lag]),
  'Topic.stats': async ({ topic }, options) => {
    const { groups, ...stats } = await topic.stats(options)
    return { ...stats, groups: groups.map(({ group, lag }) => [group, lag]) }
  },
  'Topic.inFlight': ({ topic }, options) => topic.inFlight('idle', options),
  'Topic.retryNow': ({ topic }, options) => topic.retryNow('idle', { partition: 0, offset: 0 }, options),
  'Topic.failNow': ({ topic }, options) => topic.failNow('idle', { partition: 0, offset: 0 }, options),
  'Topic.pauseGroup': ({ topic }, options) => topic.pauseGroup('idle', options),
  'Topic.resumeGroup': ({ topic }, options) => topic.resumeGroup('idle', options),
  'Topic.deadLetters': async ({ dead }, options) => (await dead.deadLetters(options)).count,
  'Topic.redrive': ({ dead }, options) => dead.redrive({ ...options, partition: 0, offset: 0 }),
  'Topic.discard': ({ dead }, options) => dead.discard(options),
  'Topic.resetGroup': ({ topic }, options) => topic.resetGroup('idle', { ...options, to: 'start' }),
  'Topic.deleteGroup': ({ topic }, options) => topic.deleteGroup('idle', options),

  'Topic.schedule': async ({ topic }, options) =>
    (await topic.schedule(-3, { ...options, id: 'new', afterMs: DAY_MS })).status,
  'Topic.scheduled': async ({ topic }, options) => (await topic.scheduled(options)).records.map(({ id }) => id).sort(),
  'Topic.cancelScheduled': ({ topic }, options) => topic.cancelScheduled('once', options),
  'Topic.pauseScheduled': ({ dead }, options) => dead.pauseScheduled('daily', options),
  'Topic.resumeScheduled': ({ dead }, options) => dead.resumeScheduled('daily', options),
  'Topic.runScheduled': ({ dead }, options) => dead.runScheduled('daily', options),
  'Topic.trim': ({ topic }, options) => topic.trim({ ...options, before: 2 }),
  'Topic.alter': ({ topic }, options) => topic.alter({ ...options, partitions: 2 }),

  'Walrus.queue': async ({ walrus, queue }, options) => (await walrus.queue(queue.topic.name, options)).topic.config,
  'QueueWorker.ready': ({ runner }, options) => runner.ready(options),
  'QueueWorker.parallel': ({ runner }) => runner.parallel,
  'QueueWorker.close': ({ runner }, options) => runner.close(options),
  'JobQueue.workBatch': ({ queue }) => queue.workBatch(() => {}).close(),
  'JobQueue.work': ({ queue }) => queue.work((input) => input).close(),
  'JobQueue.pause': ({ queue }, options) => queue.pause(options),
  'JobQueue.add': ({ queue }, options) => queue.add(3, { ...options, id: 'new' }),
  'JobQueue.addAll': ({ queue }, options) => queue.addAll([{ input: 4, id: 'done' }], options),
  'JobQueue.get': ({ queue }, options) => queue.get('done', options),
  'JobQueue.result': ({ queue }, options) => queue.result('done', options),
  'JobQueue.cancel': ({ queue }, options) => queue.cancel('later', options),
  'JobQueue.retry': ({ queue }, options) => queue.retry('later', options),
  'JobQueue.counts': ({ queue }, options) => queue.counts(options),
  'JobQueue.list': ({ queue }, options) => queue.list('waiting', options),
  'JobQueue.jobs': ({ queue }, options) => toArray(queue.jobs('waiting', options)),
  'JobQueue.retryAll': ({ queue }, options) => queue.retryAll(options),
  'JobQueue.addIn': ({ walrus, queue }) => walrus.transaction((tx) => void queue.addIn(tx, 5, { id: 'committed' })),
  'JobQueue.remove': ({ queue }, options) => queue.remove('committed', options),
  'JobQueue.schedules': ({ queue }, options) => queue.schedules(options),
  'JobQueue.removeSchedule': ({ queue }, options) => queue.removeSchedule('none', options),
  'JobQueue.clear': ({ queue }, options) => queue.clear('waiting', options),
  'JobQueue.resume': ({ queue }, options) => queue.resume(options),

  'Subscription.lag': ({ subscription }, options) => subscription.lag(options),
  'Subscription.stats': ({ subscription }) => subscription.stats(),
  'Subscription.snapshot': ({ subscription }) => ignored(subscription.snapshot()),
  'Subscription.stop': async ({ subscription }, options) => (await subscription.stop(options)).reason,
  'Walrus.subscribe': async ({ walrus, topic, actor }, options) =>
    ignored((await walrus.subscribe(topic, actor, { ...options, group: 'late' })).stop()),

  'EntityRef.ready': ({ entities }) => entities.get('a').ready(),
  'Entities.get': ({ entities }, options) => entities.get('a').ask.with(options).add(),
  'StoredEntities.get': async ({ stored }, options) => (await stored.get('a', options))?.key,
  'StoredEntities.list': async ({ stored }, options) => (await toArray(stored.list(options))).map(({ key }) => key),
  'StoredEntities.reminders': ({ stored }, options) => stored.reminders(options),
  'StoredEntities.runReminder': ({ stored }, options) => stored.runReminder('a', 'none', options),
  'StoredEntities.delete': ({ stored }, options) => stored.delete('a', options),
  'Entities.delete': ({ entities }, options) => entities.delete('b', options),
  'Entities.close': ({ entities }) => entities.close(),
  'Walrus.storedEntities': ({ walrus, entities }) => ignored(walrus.storedEntities(entities.topic)),
  'Walrus.entities': async ({ walrus, entities }, options) =>
    (await walrus.entities(counter, { ...options, topic: entities.topic })).close(),

  'Walrus.actors': ({ walrus }) => ignored(walrus.actors()),
  'Walrus.find': async ({ walrus, name }) => (await walrus.find(name)) !== undefined,
  'Walrus.spawn': async ({ walrus }) => ignored(walrus.stop(await walrus.spawn(sink))),
  'Walrus.stop': async ({ walrus, actor }) => (await walrus.stop(actor)).reason,
  'Walrus.kill': async ({ walrus, actor }) => (await walrus.kill(actor)).reason,
  'Walrus.watch': async ({ walrus, actor }, options) => (await walrus.watch(actor, options)).reason,
  'Walrus.inspect': async ({ walrus }, options) => Object.keys(await walrus.inspect(options)),

  'Walrus.topic': ({ walrus, name }, options) => nameOf(walrus.topic(name, { ...options, create: false })),
  'Walrus.topics': async ({ walrus, name }, options) =>
    (await walrus.topics(options)).filter((topic) => topic.name === name),
  'Walrus.backup': ({ walrus }, options) => ignored(walrus.backup(temporaryDirectory(), options)),
  'Walrus.stored': ({ walrus }, options) => walrus.stored(options),
  'Walrus.stats': ({ walrus }) => Object.keys(walrus.stats()),
  'Walrus.publishedStats': ({ walrus }) => ignored(walrus.publishedStats()),
  'Walrus.clusterState': ({ walrus }, options) => walrus.clusterState(options),
  'Walrus.handle': ({ walrus }) => walrus.handle().kind,
  'Walrus.attach': async ({ walrus }) => (await Walrus.attach(walrus.handle())).close(),
  'Walrus.ref': ({ walrus }) => void walrus.ref(),
  'Walrus.unref': ({ walrus }) => void walrus.unref(),
  'Walrus.deleteTopic': ({ walrus, name }, options) => walrus.deleteTopic(name, options),
}
