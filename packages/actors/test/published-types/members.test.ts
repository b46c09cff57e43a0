import fs from 'node:fs'
import path from 'node:path'
import { expect, test } from 'vitest'
import {
  ActorSystem,
  defineActor,
  defineJournaledActor,
  defineRouter,
  NonRetryableError,
  TestLog,
  TestSystem,
  type Topic,
  Walrus,
  WalrusError,
  withTestKit,
} from '#actors/index.js'
import { openInlineLog, temporaryDirectory, workerUrl } from '../log/fixture.js'
import { newName, suiteLog } from '../suite-log.js'
import { publishedMembers } from './members.js'

const members = publishedMembers()
const options = members.filter(({ isOption }) => isOption)

test('every export, and every public option, method and property, has a doc comment', () => {
  expect(members.map(({ name }) => name)).toEqual(expect.arrayContaining(['Walrus', 'append', 'checkpoint', 'offset']))
  const without = members.filter(({ sentence }) => sentence === '').map(({ place }) => place)
  expect(without).toEqual([])
})

test('every option that may be omitted also accepts undefined', () => {
  expect(options.filter(({ refusesUndefined }) => refusesUndefined).map(({ place }) => place)).toEqual([])
})

const logOf = suiteLog()

const topicOf = (): Promise<Topic<string>> => logOf().topic<string>(newName(), { codec: 'utf8' })

const echo = defineActor<{ echo(word: string): string }>(() => ({ echo: (word) => word }))

/** For each options type, a call that accepts it. `unset` has every option of that type set to undefined. */
const calls: Record<string, (unset: object) => unknown> = {
  OpenOptions: async (unset) => (await Walrus.open(temporaryDirectory(), unset)).close(),
  LogOptions: async (unset) => (await Walrus.open(temporaryDirectory(), unset)).close(),
  LogActorsOptions: (unset) => openInlineLog(undefined, { actors: unset }),
  HeapLimits: (unset) => openInlineLog(undefined, { actors: { resourceLimits: unset } }),
  RetentionLimits: (unset) => logOf().topic(newName(), { retention: unset }),
  LocalLimits: (unset) => logOf().topic(newName(), { localRetention: unset }),
  TopicOptions: (unset) => logOf().topic(newName(), unset),
  // The directory is a file, so opening fails after the options are validated and before any request is sent.
  StoreOptions: (unset) => opened({ ...unset, ...MADE_UP_STORE, url: 's3://bucket/log' }),
  StoreCredentials: (unset) =>
    opened({ ...MADE_UP_STORE, url: 's3://bucket/log', credentials: { ...unset, ...MADE_UP_STORE.credentials } }),
  ProducerOptions: async (unset) => (await topicOf()).producer(unset).append('a'),
  RecordOptions: async (unset) => {
    const producer = (await topicOf()).producer()
    producer.send('a', unset)
    await producer.append('a', unset)
    await producer.appendBatch(['a'], unset)
  },
  CallOptions: (unset) => logOf().topics(unset),
  ReadOptions: async (unset) => (await topicOf()).read(unset).next(),
  TrimOptions: async (unset) => (await topicOf()).trim({ before: 'end', ...unset }),
  ScheduleOptions: async (unset) => (await topicOf()).schedule(null, { ...unset, at: 0, key: 'k' }),
  ResetGroupOptions: async (unset) => (await withGroup()).resetGroup('idle', { to: 'start', ...unset }),
  InFlightOptions: async (unset) => (await withGroup()).inFlight('idle', unset),
  DeleteGroupOptions: async (unset) => (await withGroup()).deleteGroup('idle', unset),
  ConsumerOptions: async (unset) => (await topicOf()).consumer('group', unset).close(),
  ConsumeLimits: async (unset) => (await topicOf()).consumer('group').peek(unset),
  ConsumeWait: async (unset) => (await topicOf()).consumer('group').read(unset),
  SeekOptions: async (unset) => (await topicOf()).consumer('group').seek('end', unset),
  BackupOptions: (unset) => logOf().backup(temporaryDirectory(), unset),
  ScanOptions: async (unset) =>
    logOf().scan(await topicOf(), workerUrl('../scan-sum'), { reduce: (total: object) => total, ...unset }),
  SubscribeOptions: subscribed,
  HandlerOf: subscribed,
  SpawnOptions: (unset) => logOf().spawn(echo, unset),
  MailboxOptions: (unset) => logOf().spawn(echo, { mailbox: unset }),
  SupervisionOptions: (unset) => logOf().spawn(echo, { supervision: unset }),
  AskOptions: async (unset) => (await logOf().spawn(echo)).ask.with(unset).echo('a'),
  DropOptions: async (unset) => (await entities({})).get('a').tell.with(unset).onRecords(),
  ActorAskOptions: async (unset) => (await logOf().spawn(echo)).ask.with(unset).echo('a'),
  WatchOptions: async (unset) => {
    const ref = await logOf().spawn(echo)
    const ended = logOf().watch(ref, unset)
    await logOf().stop(ref)
    await ended
  },
  ActorOptions: (unset) => defineActor(() => ({}), unset),
  Hooks: async (unset) => {
    const ref = await logOf().spawn(defineActor<{ echo(): string }>(() => ({ echo: () => 'a', ...unset })))
    await ref.ask.echo()
    await logOf().stop(ref)
  },
  JournaledOptions: (unset) => journaled(unset, {}),
  'defineJournaledActor(options)': (unset) => journaled(unset, {}),
  JournalOptions: (unset) => journaled({}, unset),
  EntitiesOptions: entities,
  EntityAskOptions: async (unset) => (await entities({})).get('a').ask.with(unset).onRecords(),
  ListEntitiesOptions: async (unset) =>
    (await logOf().storedEntities((await entities({})).topic)).list(unset)[Symbol.asyncIterator]().next(),
  ListRemindersOptions: async (unset) => (await logOf().storedEntities((await entities({})).topic)).reminders(unset),
  ListScheduledOptions: async (unset) => (await topicOf()).scheduled(unset),
  'Walrus.subscribe(options)': async (unset) =>
    (await logOf().subscribe(await topicOf(), await entities({}), { group: 'group', ...unset })).stop(),
  ReminderOptions: async (unset) => {
    const reminding = defineJournaledActor<{ set(): void }, number, number>({
      initial: 0,
      apply: (n) => n,
      commands: (_context, { remind }) => ({ set: () => remind('x', { ...unset, afterMs: 3_600_000 }).set() }),
    })
    await (await logOf().entities(reminding, { topic: newName(), partitions: 1 })).get('a').ask.set()
  },
  RouterArgs: (unset) => routed({ ...unset, routees: [] }),
  RouterPool: (unset) => routed({ pool: { of: echo, size: 1, ...unset } }),
  ActorSystemOptions: async (unset) => (await ActorSystem.start(unset)).close(),
  CloseOptions: async (unset) => (await ActorSystem.start()).close(unset),
  TestSystemOptions: (unset) => new TestSystem(unset).run(),
  TestKitOptions: (unset) => withTestKit(() => {}, unset),
  'TestKit.crash(options)': (unset) => withTestKit((kit) => kit.crash(unset)),
  IngestOptions: (unset) => ingested(unset, {}),
  IngestHooks: (unset) => ingested({}, unset),
  KafkaOptions: async (unset) => {
    const { listenKafka } = await import('../../../../dist/index.js')
    await (await listenKafka(logOf() as never, { ...unset, port: 0 })).close()
  },
  ConnectOptions: async (unset) => {
    const { Cluster } = await import('../../../../dist/index.js')
    // The options are validated before the addresses.
    await expect(Cluster.connect([], unset)).rejects.toMatchObject({ field: 'addresses' })
  },
  TlsOptions: async (tls) => {
    const { Cluster } = await import('../../../../dist/index.js')
    await expect(Cluster.connect([], { tls })).rejects.toMatchObject({ field: 'addresses' })
  },
  JoinOptions: async (unset) => {
    const { Cluster } = await import('../../../../dist/index.js')
    // The options are validated before the signal is checked.
    await expect(Cluster.join({ ...unset, signal: AbortSignal.abort('enough') })).rejects.toBe('enough')
  },
  EachOptions: async (unset) => (await topicOf()).consumer('group', { follow: false }).each(() => {}, unset),
  TransformOptions: async (unset) => (await topicOf()).consumer('group', { follow: false }).transform(() => {}, unset),
  'Consumer.transform(options)': async (unset) =>
    (await topicOf()).consumer('group', { follow: false }).transform(() => {}, unset),
  BatchOptions: async (unset) => (await topicOf()).consumer('group', { follow: false }).eachBatch(() => {}, unset),
  ThreadOptions: async (unset) => (await topicOf()).consumer('group', { follow: false }).each(() => {}, unset),
  ModuleOptions: async (unset) => (await logOf().queue(newName())).work(() => {}, unset).close(),
  'Consumer.each(options)': (unset) => calls.ThreadOptions(unset),
  'Consumer.transformBatch(options)': (unset) => calls.TransformBatchOptions(unset),
  LogCloseOptions: async (unset) => (await Walrus.open(temporaryDirectory())).close(unset),
  TransformBatchOptions: async (unset) =>
    (await topicOf()).consumer('group', { follow: false }).transformBatch(() => {}, unset),
  WorkBatchOptions: async (unset) => (await logOf().queue(newName())).workBatch(() => {}, unset).close(),
  TransactionRecordOptions: async (unset) => {
    const topic = await topicOf()
    await logOf().transaction((tx) => tx.append(topic, 'a', unset))
  },
  QueueOptions: (unset) => logOf().queue(newName(), unset),
  JobOptions: async (unset) => (await logOf().queue(newName())).addAll([{ input: 1, ...unset }]),
  AddOptions: async (unset) => (await logOf().queue(newName())).add(1, unset),
  WorkOptions: async (unset) => (await logOf().queue(newName())).work(() => {}, unset).close(),
  ReplaceOptions: async (unset) => (await logOf().queue(newName())).add(1, unset),
  JobsOptions: async (unset) => (await logOf().queue(newName())).retryAll(unset),
  RetryJobOptions: async (unset) => (await logOf().queue(newName())).retry('job', unset),
  'JobQueue.retryAll(options)': async (unset) => (await logOf().queue(newName())).retryAll(unset),
  'NonRetryableError(options)': (unset) => new NonRetryableError('no', unset),
  ListJobsOptions: async (unset) => (await logOf().queue(newName())).list('waiting', unset),
  StopOptions: async (unset) => (await topicOf()).consumer('group').close(unset),
  RedriveOptions: async (unset) => (await topicOf()).redrive(unset),
  'Topic.redrive(options)': async (unset) => (await topicOf()).redrive(unset),
  LetterEdit: async (unset) => (await topicOf()).redrive(unset),
  DeadLetterFilter: async (unset) => (await topicOf()).discard(unset),
  DeadLetterOptions: async (unset) => (await topicOf()).deadLetters(unset),
  ConsoleOptions: async (unset) => {
    const { listenConsole } = await import('../../../../dist/index.js')
    await (await listenConsole(logOf() as never, { ...unset, port: 0 })).close()
  },
  MountOptions: async (unset) => {
    const { consoleFetchHandler, consoleHandler } = await import('../../../../dist/index.js')
    consoleFetchHandler(logOf() as never, { ...unset, authorize: () => false })
    consoleHandler(logOf() as never, { ...unset, authorize: () => false })
  },
  'LogOptions.shared': async (shared) => (await Walrus.open(temporaryDirectory(), { shared })).close(),
  RecordFilter: searched,
  SearchOptions: searched,
  FindOptions: async (unset) => {
    const { findKey } = await import('../../../../dist/index.js')
    await findKey((await openInlineLog()) as never, 'a', unset)
  },
  WalrusErrorOptions: (unset) => expect(Object.keys(new WalrusError('CLOSED', 'x', unset))).toEqual(['code', 'name']),
}

const MADE_UP_STORE = { endpoint: 'http://127.0.0.1:1', credentials: { accessKeyId: 'id', secretAccessKey: 'secret' } }

async function opened(store: object): Promise<void> {
  const file = path.join(temporaryDirectory(), 'file')
  fs.writeFileSync(file, '')
  await expect(Walrus.open(file, { store })).rejects.toMatchObject({ field: 'directory' })
}

async function ingested(unset: object, hooks: object): Promise<void> {
  const directory = temporaryDirectory()
  const file = path.join(directory, 'trips.ndjson')
  fs.writeFileSync(file, '{"km":5}\n')
  const { ingest } = await import('../../../../dist/index.js')
  const given = { dir: path.join(directory, 'log'), files: [file] }
  expect(await ingest({ ...unset, ...given }, hooks)).toMatchObject({ topic: 'trips', records: 1 })
}

async function searched(unset: object): Promise<void> {
  const { searchTopic } = await import('../../../../dist/index.js')
  await searchTopic(logOf() as never, (await topicOf()).name, unset)
}

async function subscribed(unset: object): Promise<void> {
  const ref = await logOf().spawn(defineActor<{ onRecords(): void }>(() => ({ onRecords() {} })))
  await (await logOf().subscribe(await topicOf(), ref, { group: 'group', ...unset })).stop()
}

async function journaled(given: object, journal: object): Promise<void> {
  const system = new TestSystem({ walrus: new TestLog() })
  const counter = defineJournaledActor<{ add(): number }, number, number>({
    initial: 0,
    apply: (sum, event) => sum + event,
    commands: (_context, { persist }) => ({ add: () => persist(1, (sum) => sum) }),
    journal: () => journal,
    ...given,
  })
  expect(await system.until(system.spawn(counter, { name: 'counter' }).ask.add())).toBe(1)
}

function entities(unset: object) {
  const definition = defineJournaledActor<{ onRecords(): void }, number, number>({
    initial: 0,
    apply: (sum) => sum,
    commands: () => ({ onRecords() {} }),
  })
  return logOf().entities(definition, { topic: newName(), ...unset })
}

async function routed(args: object): Promise<void> {
  const system = new TestSystem()
  system.spawn(defineRouter<{ echo(word: string): string }>({ by: 'round-robin' }), { args })
  await system.run()
}

/** These are result types, not options: users only pass back values that the package returned. */
const results = ['End', 'ActorNode', 'ActorSystemSnapshot', 'GroupLag', 'LogSnapshot', 'QueueStats']

const types = new Set(options.map(({ owner }) => owner).filter((owner) => !results.includes(owner)))

test.each([...types])('each member of %s may be undefined', async (type) => {
  const names = options.filter(({ owner }) => owner === type).map(({ name }) => [name, undefined])
  expect(calls[type], `a call that takes ${type} is missing in this file`).toBeDefined()
  await calls[type](Object.fromEntries(names))
})

test('the comment of every option that may be omitted states its default', () => {
  const silent = options
    .filter(({ owner }) => !results.includes(owner) && owner !== 'WalrusErrorOptions')
    // Omitting a signal or a callback needs no explanation.
    .filter(({ name, sentence }) => !/^(signal$|on[A-Z])/.test(name) && !/\bdefault/i.test(sentence))
  expect(silent.map(({ place }) => place)).toEqual([])
})

/** A topic whose group `idle` has cursors, and no members. */
async function withGroup() {
  const topic = await topicOf()
  await using consumer = topic.consumer('idle')
  await consumer.lag()
  return topic
}
