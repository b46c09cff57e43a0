import { execFileSync } from 'node:child_process'
import fs from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { Kafka, logLevel } from 'kafkajs'
import { describe, expect, onTestFinished, test } from 'vitest'
import { Cluster, defineJournaledActor, listenKafka, Walrus } from 'walrus-log'
import { openStore } from '#store/s3/s3-store.js'
import { storeSettings } from '#store/settings.js'
import { freePorts, NodeProcesses } from '../../packages/cluster/test/nodes/node-processes.js'
import { numbers, valuesOf } from '../../packages/cluster/test/support/numbers.js'
import { temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'
import { walrus as runWalrus } from '../../packages/command/test/support/walrus-command.js'
import { testStore } from '../../packages/store/test/support/s3-server.js'
import { isAtLeast } from '../../scripts/release/releases.mjs'
import { FOLDERS, isOutermost, releasesFrom } from './folders.js'
import { expectQueues, type StoredQueues } from './stored-queues.js'

// `services.tar.gz` contains the data that a service of the release left in three places: on a killed host (`host`), on three killed nodes
// (`nodes`, with `made-up-secret`), and in a bucket (`objects.json`). `host.json`, `nodes.json` and `bucket.json` contain the id of a
// record that is scheduled for 2126, and `nodes.json` also contains tokens.
//
// | topic      | state |
// | ---------- | ----- |
// | `sensor-*` | 0 to 39, partly still in the write-ahead log |
// | `mails`    | one record, an added partition and a deleted group; an overdue, a cancelled and a pending scheduled record |
// | `seats`    | entities: `old` of version 1, `a` with an overdue reminder, `b` with a pending one, and `deleted` |
// | `clicks`   | on the host: a Kafka group at offset 7 |
// | `cold`     | in the bucket: 0 to 39, in segments that were offloaded from the disk |
//
// From 0.5.0 on, the three JSON files also have `stages`, with a position in `audit`:
//
// | topic         | state |
// | ------------- | ----- |
// | `orders`      | 0 to 19, from transactions |
// | `audit`       | 0 to 19 from the same transactions, and one record after the position; a paused group |
// | `invoices`    | the output of the stage `billing`, in which orders 3 and 4 failed |
// | `orders.dead` | a pending dead letter for order 3, and a discarded one for order 4 |
// | `jobs`        | a pending record with the id `digest:1`, and a recurring one |
//
// From 0.7.0 on, they also have `queues`: see stored-queues.ts.
//
// From 0.9.0 on, they also have `buffer`, with a sink's positions in `lines`:
//
// | topic     | state |
// | --------- | ----- |
// | `lines`   | a full buffer with 0 to 9 and a long record. The group `idle` has had no consumer. `sink` has committed 9, but its positions are after 4 |
// | `trimmed` | three records, whose open segment a trim has removed; the group `late` has counted them as dropped |

/**
 * The features in use on the nodes, by the first release whose data shows them. Releases before 0.6.0 recorded none, so the nodes must
 * recognize them in the data.
 */
const FEATURES_FROM: Record<string, string[]> = {
  '0.4.0': ['added-partitions', 'scheduling'],
  '0.5.0': ['jobs', 'transactions'],
  '0.6.0': ['deleted-groups', 'paused-groups'],
  '0.7.0': ['queues'],
  '0.8.0': ['revised-jobs'],
  '0.9.0': ['buffers'],
}
const featuresOf = (release: string): string[] =>
  Object.entries(FEATURES_FROM)
    .flatMap(([first, features]) => (isAtLeast(release, first) ? features : []))
    .sort()

const SENSORS = Array.from({ length: 12 }, (_, n) => `sensor-${n}`)
const NUMBERS = numbers(0, 40)

const seat = defineJournaledActor<{ note(event: string): Promise<void>; history(): string[] }, string[], string>({
  version: 2,
  migrate: {
    state: (state) => (state as string[]).map((event) => event.toUpperCase()),
    event: (event) => (event as string).toUpperCase(),
  },
  initial: [],
  apply: (state, event) => [...state, event],
  commands: (_context, { state, persist }) => ({ note: (event) => persist(event), history: () => state() }),
})

async function closedAtEnd(opening: Promise<Walrus>): Promise<Walrus> {
  const walrus = await opening
  onTestFinished(() => walrus.close())
  return walrus
}

const valuesIn = async (walrus: Walrus, name: string) => valuesOf(await walrus.topic(name, { create: false }))

interface Saved {
  id: string
  stages?: { position: string }
  queues?: StoredQueues
  buffer?: { positions: string[] }
}

async function expectStages(walrus: Walrus, position: string): Promise<void> {
  const [orders, audit, invoices, dead, jobs] = await Promise.all(
    ['orders', 'audit', 'invoices', 'orders.dead', 'jobs'].map((name) => walrus.topic(name, { create: false })),
  )
  expect(await valuesOf(orders)).toEqual(numbers(0, 20))
  await walrus.transaction((tx) => tx.append(orders, 20))
  await orders.consumer('billing', { follow: false }).transform(({ value }, tx) => tx.append(invoices, value))
  expect(await valuesOf(invoices)).toEqual([0, 1, 2, ...numbers(0, 21).slice(5)])
  expect(await dead.deadLetters()).toMatchObject({ count: 1 })
  expect(await audit.groups()).toMatchObject([{ group: 'archive', isPaused: true }])

  expect(await jobs.schedule('other', { id: 'digest:1', afterMs: 1 })).toMatchObject({ status: 'kept' })
  const { records } = await jobs.scheduled({ recurring: true })
  expect(records).toMatchObject([{ id: 'yearly', cron: '0 0 1 1 *', timeZone: 'Europe/Berlin' }])

  const rest: unknown[] = []
  for await (const batch of audit.read({ positions: [position] })) for (const { value } of batch) rest.push(value)
  expect(rest).toEqual(['after the position'])
}

async function expectBuffer(walrus: Walrus, positions: string[]): Promise<void> {
  const lines = await walrus.topic('lines', { create: false })
  expect((await lines.stats()).buffer).toMatchObject({ bytesMax: 65_536, slowestGroup: 'idle' })
  await expect(lines.append('refused')).rejects.toMatchObject({ code: 'TOPIC_FULL' })
  const offsets: number[] = []
  const sink = lines.consumer('sink', { follow: false })
  await sink.eachBatch((records) => offsets.push(...records.map(({ offset }) => offset)), {
    positions: () => positions,
  })
  expect(offsets).toEqual(numbers(0, 11).slice(5))
  await lines.consumer('idle', { follow: false }).each(() => {})
  await expect.poll(() => lines.append('accepted')).toMatchObject({ offset: 11 })
}

async function expectTrimmed(walrus: Walrus): Promise<void> {
  const trimmed = await walrus.topic('trimmed', { create: false })
  expect(await trimmed.groups()).toMatchObject([{ group: 'late', dropped: 3, partitions: [{ cursor: 3 }] }])
  expect(await trimmed.append('next')).toMatchObject({ offset: 3 })
  expect(await valuesOf(trimmed)).toEqual(['next'])
}

async function expectService(walrus: Walrus, release: string, saved: Saved): Promise<void> {
  const { id: pendingId, stages, queues, buffer } = saved
  // The archive says which parts it has, so a renamed key would skip their checks.
  expect([stages, queues, queues?.hasRevisions, queues?.hasCountsAndPlaces, buffer].map(Boolean)).toEqual(
    ['0.5.0', '0.7.0', '0.8.0', '0.9.0', '0.9.0'].map((first) => isAtLeast(release, first)),
  )
  if (queues !== undefined) await expectQueues(walrus, queues)
  if (stages !== undefined) await expectStages(walrus, stages.position)
  if (buffer !== undefined) await expectBuffer(walrus, buffer.positions)
  if (isAtLeast(release, '0.9.0')) await expectTrimmed(walrus)
  for (const name of SENSORS) expect(await valuesIn(walrus, name), name).toEqual(NUMBERS)

  await expect.poll(() => valuesIn(walrus, 'mails')).toEqual(['first', 'due'])
  const mails = await walrus.topic('mails')
  await expect.poll(async () => (await mails.scheduled()).records.map(({ id }) => id)).toEqual([pendingId])
  expect(await mails.schedule('again', { id: pendingId, at: 0 })).toMatchObject({ status: 'kept' })
  expect(await mails.cancelScheduled(pendingId)).toBe(true)
  expect(await mails.groups()).toEqual([])
  expect(await mails.producer({ partition: 1 }).append('x')).toMatchObject({ partition: 1 })

  const stored = await (await walrus.storedEntities('seats')).get('b')
  expect(stored?.reminders).toMatchObject([{ name: 'far' }])
  const seats = await walrus.entities(seat, { topic: 'seats' })
  const historyOf = (key: string) => seats.get(key).ask.with({ timeoutMs: 120_000 }).history()
  await expect.poll(() => historyOf('a')).toEqual(['NEW', 'held', 'expired'])
  expect(await historyOf('old')).toEqual(['NEW'])
  expect(await historyOf('deleted')).toEqual([])
}

describe.each(releasesFrom('0.4.0'))('a service whose data was written by release %s', (release) => {
  const options = { tags: isOutermost(release, releasesFrom('0.4.0')) ? [] : 'deep' }
  function unpack() {
    const directory = temporaryDirectory()
    execFileSync('tar', [
      '-xzf',
      fileURLToPath(new URL(`${FOLDERS[release]}/services.tar.gz`, import.meta.url)),
      '-C',
      directory,
    ])
    const inside = (name: string): string => path.join(directory, name)
    return { inside, readJson: (name: string) => JSON.parse(fs.readFileSync(inside(name), 'utf8')) }
  }

  test('resumes on a host that was killed, and keeps its Kafka offsets', async () => {
    const { inside, readJson } = unpack()
    const walrus = await closedAtEnd(Walrus.open(inside('host')))
    await expectService(walrus, release, readJson('host.json'))

    const listener = await listenKafka(walrus, { port: 0 })
    onTestFinished(() => listener.close())
    const admin = new Kafka({ brokers: [listener.address], logLevel: logLevel.NOTHING }).admin()
    onTestFinished(() => admin.disconnect())
    await admin.connect()
    const offsets = await admin.fetchOffsets({ groupId: 'shop/web', topics: ['clicks'] })
    expect(offsets).toMatchObject([{ partitions: [{ offset: '7' }] }])
  })

  test('resumes in a secured cluster that was killed, and keeps its tokens and rights', options, async () => {
    const { inside, readJson } = unpack()
    const { tokens, ...saved } = readJson('nodes.json')
    const nodes = new NodeProcesses()
    const ports = [await freePorts(), await freePorts(), await freePorts()]
    const peers = ports.map(({ raftPort }) => raftPort)
    await Promise.all(
      [1, 2, 3].map((node) => {
        const flags = ['--secret-file', inside('made-up-secret'), '--zone', `z${node}`]
        return nodes.start(node, { dataDir: inside('nodes'), ports: ports[node - 1], peers, flags })
      }),
    )
    const connect = (token: string) => closedAtEnd(Cluster.connect(nodes.addresses(), { token, timeoutMs: 120_000 }))
    const walrus = await connect(tokens.all)
    const flags = ['--json', '--cluster', nodes.addresses().join(), '--secret-file', inside('made-up-secret')]
    const status = async () => JSON.parse((await runWalrus(['cluster', 'status', ...flags])).stdout)
    await expect.poll(status).toMatchObject({ features: featuresOf(release) })
    await expectService(walrus, release, saved)

    const reader = await connect(tokens.reader)
    expect(await valuesIn(reader, SENSORS[0])).toEqual(NUMBERS)
    await expect(valuesIn(reader, 'mails')).rejects.toMatchObject({ code: 'FORBIDDEN' })
    await expect(connect(tokens.revoked)).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
  })

  test('resumes on a new host that restores its data from the bucket', options, async () => {
    const { inside, readJson } = unpack()
    const { options: store } = await testStore()
    const bucket = openStore(storeSettings(store, {}))
    onTestFinished(() => bucket.close())
    for (const [key, bytes] of Object.entries<string>(readJson('objects.json')))
      await bucket.put(key.slice('shop/'.length), [Buffer.from(bytes, 'base64')])

    const walrus = await closedAtEnd(Walrus.open(inside('restored'), { store }))
    expect(await valuesIn(walrus, 'cold')).toEqual(NUMBERS)
    await expectService(walrus, release, readJson('bucket.json'))
  })
})
