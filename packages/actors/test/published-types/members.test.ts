import fs from 'node:fs'
import path from 'node:path'
import { expect, test } from 'vitest'
import {
  ActorSystem,
  defineActor,
  defineJournaledActor,
  defineRouter,
  TestLog,
  TestSystem,
  type Topic,
  Walrus,
  WalrusError,
  withTestKit,
} from '#actors/index.js'
import { openLog, temporaryDirectory, workerUrl } from '../log/fixture.js'
import { newName, sharedLog } from '../shared-log.js'
import { publishedMembers } from './members.js'

const members = publishedMembers()
const options = members.filter(({ isOption }) => isOption)

test('an editor shows a sentence for each export, and for each option, method and property that a program can get to', () => {
  expect(members.map(({ name }) => name)).toEqual(expect.arrayContaining(['Walrus', 'append', 'checkpoint', 'offset']))
  const without = members.filter(({ sentence }) => sentence === '').map(({ place }) => place)
  expect(without).toEqual([])
})

test('an option that may be left out may be undefined, as TypeScript sees it', () => {
  expect(options.filter(({ refusesUndefined }) => refusesUndefined).map(({ place }) => place)).toEqual([])
})

const logOf = sharedLog()

const topicOf = (): Promise<Topic<string>> => logOf().topic<string>(newName(), { codec: 'utf8' })

const echo = defineActor<{ echo(word: string): string }>(() => ({ echo: (word) => word }))

/** A call that takes each type of options; `nothings` has all of its options, each undefined. */
const calls: Record<string, (nothings: object) => unknown> = {
  OpenOptions: async (nothings) => (await Walrus.open(temporaryDirectory(), nothings)).close(),
  LogActorsOptions: (nothings) => openLog(undefined, { actors: nothings }),
  HeapLimits: (nothings) => openLog(undefined, { actors: { resourceLimits: nothings } }),
  TopicOptions: (nothings) => logOf().topic(newName(), nothings),
  Retention: (nothings) => logOf().topic(newName(), { retention: nothings }),
  LocalRetention: (nothings) => logOf().topic(newName(), { localRetention: nothings }),
  // The directory is a file, so the log is refused after its options, and before any request.
  StoreOptions: (nothings) => opened({ ...nothings, ...MADE_UP_STORE, url: 's3://bucket/log' }),
  StoreCredentials: (nothings) =>
    opened({ ...MADE_UP_STORE, url: 's3://bucket/log', credentials: { ...nothings, ...MADE_UP_STORE.credentials } }),
  ProducerOptions: async (nothings) => (await topicOf()).producer(nothings).append('a'),
  RecordOptions: async (nothings) => {
    const producer = (await topicOf()).producer()
    producer.send('a', nothings)
    await producer.append('a', nothings)
    await producer.appendBatch(['a'], nothings)
  },
  CallOptions: (nothings) => logOf().topics(nothings),
  ReadOptions: async (nothings) => (await topicOf()).read(nothings).next(),
  TrimOptions: async (nothings) => (await topicOf()).trim({ before: 'end', ...nothings }),
  ScheduleOptions: async (nothings) => (await topicOf()).schedule(null, { ...nothings, at: 0, key: 'k' }),
  ResetGroupOptions: async (nothings) => (await withGroup()).resetGroup('idle', { to: 'start', ...nothings }),
  DeleteGroupOptions: async (nothings) => (await withGroup()).deleteGroup('idle', nothings),
  ConsumerOptions: async (nothings) => (await topicOf()).consumer('group', nothings).close(),
  ConsumeLimits: async (nothings) => (await topicOf()).consumer('group').peek(nothings),
  ConsumeWait: async (nothings) => (await topicOf()).consumer('group').read(nothings),
  SeekOptions: async (nothings) => (await topicOf()).consumer('group').seek('end', nothings),
  BackupOptions: (nothings) => logOf().backup(temporaryDirectory(), nothings),
  ScanOptions: async (nothings) =>
    logOf().scan(await topicOf(), workerUrl('../scan-sum'), { reduce: (total: object) => total, ...nothings }),
  SubscribeOptions: subscribed,
  HandlerOf: subscribed,
  SpawnOptions: (nothings) => logOf().spawn(echo, nothings),
  MailboxOptions: (nothings) => logOf().spawn(echo, { mailbox: nothings }),
  SupervisionOptions: (nothings) => logOf().spawn(echo, { supervision: nothings }),
  AskOptions: async (nothings) => (await logOf().spawn(echo)).ask.with(nothings).echo('a'),
  WatchOptions: async (nothings) => {
    const ref = await logOf().spawn(echo)
    const ended = logOf().watch(ref, nothings)
    await logOf().stop(ref)
    await ended
  },
  ActorOptions: (nothings) => defineActor(() => ({}), nothings),
  Hooks: async (nothings) => {
    const ref = await logOf().spawn(defineActor<{ echo(): string }>(() => ({ echo: () => 'a', ...nothings })))
    await ref.ask.echo()
    await logOf().stop(ref)
  },
  JournaledOptions: (nothings) => journaled(nothings, {}),
  'defineJournaledActor(options)': (nothings) => journaled(nothings, {}),
  JournalOptions: (nothings) => journaled({}, nothings),
  EntitiesOptions: entities,
  EntityAskOptions: async (nothings) => (await entities({})).get('a').ask.with(nothings).onRecords(),
  ListEntitiesOptions: async (nothings) =>
    (await logOf().storedEntities((await entities({})).topic)).list(nothings)[Symbol.asyncIterator]().next(),
  ListRemindersOptions: async (nothings) =>
    (await logOf().storedEntities((await entities({})).topic)).reminders(nothings),
  ListScheduledOptions: async (nothings) => (await topicOf()).scheduled(nothings),
  EntitySubscribeOptions: async (nothings) =>
    (await logOf().subscribe(await topicOf(), await entities({}), { group: 'group', ...nothings })).stop(),
  ReminderOptions: async (nothings) => {
    const reminding = defineJournaledActor<{ set(): void }, number, number>({
      initial: 0,
      apply: (n) => n,
      commands: (_context, { remind }) => ({ set: () => remind('x', { ...nothings, afterMs: 3_600_000 }).set() }),
    })
    await (await logOf().entities(reminding, { topic: newName(), partitions: 1 })).get('a').ask.set()
  },
  RouterArgs: (nothings) => routed({ ...nothings, routees: [] }),
  RouterPool: (nothings) => routed({ pool: { of: echo, size: 1, ...nothings } }),
  ActorSystemOptions: async (nothings) => (await ActorSystem.start(nothings)).close(),
  CloseOptions: async (nothings) => (await ActorSystem.start()).close(nothings),
  TestSystemOptions: (nothings) => new TestSystem(nothings).run(),
  TestKitOptions: (nothings) => withTestKit(() => {}, nothings),
  IngestOptions: (nothings) => ingested(nothings, {}),
  IngestHooks: (nothings) => ingested({}, nothings),
  KafkaOptions: async (nothings) => {
    const { listenKafka } = await import('../../../../dist/index.js')
    await (await listenKafka(logOf() as never, { ...nothings, port: 0 })).close()
  },
  ConnectOptions: async (nothings) => {
    const { Cluster } = await import('../../../../dist/index.js')
    // The options are looked at first.
    await expect(Cluster.connect([], nothings)).rejects.toMatchObject({ field: 'addresses' })
  },
  TlsOptions: async (tls) => {
    const { Cluster } = await import('../../../../dist/index.js')
    await expect(Cluster.connect([], { tls })).rejects.toMatchObject({ field: 'addresses' })
  },
  JoinOptions: async (nothings) => {
    const { Cluster } = await import('../../../../dist/index.js')
    // The options are looked at first.
    await expect(Cluster.join({ ...nothings, signal: AbortSignal.abort('enough') })).rejects.toBe('enough')
  },
  EachOptions: async (nothings) => (await topicOf()).consumer('group', { follow: false }).each(() => {}, nothings),
  StopOptions: async (nothings) => (await topicOf()).consumer('group').close(nothings),
  RedriveOptions: async (nothings) => (await topicOf()).redrive(nothings),
  DeadLetterFilter: async (nothings) => (await topicOf()).discard(nothings),
  DeadLetterOptions: async (nothings) => (await topicOf()).deadLetters(nothings),
  ConsoleOptions: async (nothings) => {
    const { listenConsole } = await import('../../../../dist/index.js')
    await (await listenConsole(logOf() as never, { ...nothings, port: 0 })).close()
  },
  ConsoleHandlerOptions: async (nothings) => {
    const { consoleHandler } = await import('../../../../dist/index.js')
    consoleHandler(logOf() as never, { ...nothings, authorize: () => false })
  },
  RecordFilter: searched,
  SearchOptions: searched,
  FindOptions: async (nothings) => {
    const { findKey } = await import('../../../../dist/index.js')
    await findKey((await openLog()) as never, 'a', nothings)
  },
  WalrusErrorOptions: (nothings) =>
    expect(Object.keys(new WalrusError('CLOSED', 'x', nothings))).toEqual(['code', 'name']),
}

const MADE_UP_STORE = { endpoint: 'http://127.0.0.1:1', credentials: { accessKeyId: 'id', secretAccessKey: 'secret' } }

async function opened(store: object): Promise<void> {
  const file = path.join(temporaryDirectory(), 'file')
  fs.writeFileSync(file, '')
  await expect(Walrus.open(file, { store })).rejects.toMatchObject({ field: 'directory' })
}

async function ingested(nothings: object, hooks: object): Promise<void> {
  const directory = temporaryDirectory()
  const file = path.join(directory, 'trips.ndjson')
  fs.writeFileSync(file, '{"km":5}\n')
  const { ingest } = await import('../../../../dist/index.js')
  const given = { dir: path.join(directory, 'log'), files: [file] }
  expect(await ingest({ ...nothings, ...given }, hooks)).toMatchObject({ topic: 'trips', records: 1 })
}

async function searched(nothings: object): Promise<void> {
  const { searchTopic } = await import('../../../../dist/index.js')
  await searchTopic(logOf() as never, (await topicOf()).name, nothings)
}

async function subscribed(nothings: object): Promise<void> {
  const ref = await logOf().spawn(defineActor<{ onRecords(): void }>(() => ({ onRecords() {} })))
  await (await logOf().subscribe(await topicOf(), ref, { group: 'group', ...nothings })).stop()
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

function entities(nothings: object) {
  const definition = defineJournaledActor<{ onRecords(): void }, number, number>({
    initial: 0,
    apply: (sum) => sum,
    commands: () => ({ onRecords() {} }),
  })
  return logOf().entities(definition, { topic: newName(), ...nothings })
}

async function routed(args: object): Promise<void> {
  const system = new TestSystem()
  system.spawn(defineRouter<{ echo(word: string): string }>({ by: 'round-robin' }), { args })
  await system.run()
}

/** What the package gives, and only takes back. */
const results = ['End', 'ActorNode', 'ActorSystemSnapshot', 'GroupLag', 'LogSnapshot']

const types = new Set(options.map(({ owner }) => owner).filter((owner) => !results.includes(owner)))

test.each([...types])('each member of %s may be undefined', async (type) => {
  const names = options.filter(({ owner }) => owner === type).map(({ name }) => [name, undefined])
  expect(calls[type], `a call that takes ${type} is missing in this file`).toBeDefined()
  await calls[type](Object.fromEntries(names))
})

/** A topic whose group `idle` has cursors, and no members. */
async function withGroup() {
  const topic = await topicOf()
  await using consumer = topic.consumer('idle')
  await consumer.lag()
  return topic
}
