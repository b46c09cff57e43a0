import {
  CLUSTER_BATCH_BYTES_MAX,
  CURSOR_TOPIC,
  CURSOR_TOPIC_REQUEST,
  encodeBatch,
  encodeCursor,
  isWalrusError,
  producerIdOf,
  type TopicConfig,
  type TopicRequest,
  TopicStore,
  verifyLog,
} from '@walrus-log/core'
import { expect, test } from 'vitest'
import { backupCluster, type ClusterBackupOptions } from '#cluster/backup/cluster-backup.js'
import { openPartition } from '#cluster/backup/partition-files.js'
import { HOLD_MS_MAX } from '#cluster/backup/write-hold.js'
import { ClusterDestination } from '#cluster/client/cluster-destination.js'
import { type Machine, pause } from '#cluster/machine.js'
import { adopt } from '#cluster/node/membership/adoption.js'
import { batchOf, visitRecords } from '#cluster/replication/values.js'
import { randomOf } from '../../../core/test/support/random.js'
import { SimulatedDisk } from '../../../core/test/support/simulated-disk.js'
import { addressOf, CLIENT_PORT, World } from './world.js'

const TARGET = '/data/default'
const KEYS = 5
const SMALL = { segmentEntries: 4 }
const SEEDS = 2

async function started(seed: number, count: number): Promise<World> {
  const world = new World(seed)
  while (world.nodes.length < count) world.add()
  await world.until('all nodes serve', () => world.serving.length === count)
  return world
}

function connect(world: World): { machine: Machine; cluster: ClusterDestination } {
  const { machine } = world.program()
  const seeds = world.nodes.map(({ host }) => ({ host: addressOf(host), port: CLIENT_PORT }))
  return { machine, cluster: new ClusterDestination(machine, seeds, 60_000) }
}

/** Appends one record at a time as a named producer, and retries until it is acknowledged. */
async function writerOf(
  world: World,
  { machine, cluster }: ReturnType<typeof connect>,
  ...topic: [string, TopicRequest]
) {
  const { config } = await world.settled('the topic is open', cluster.openTopic(...topic))
  const { name, createdMs, partitions } = config
  const places = Array.from({ length: partitions }, (_, partition) => ({ topic: name, createdMs, partition }))
  const { id, epoch } = await world.settled('the producer is open', cluster.openProducer('till', places))
  const sequences = places.map(() => 0)
  async function append(value: string | Uint8Array | null, key: string | null = null, partition = 0): Promise<void> {
    const record = { value: value === null ? null : Buffer.from(value), key: key === null ? null : Buffer.from(key) }
    const origin = { producerId: id, producerEpoch: epoch, sequenceFirst: sequences[partition]++, timestampMs: 0 }
    for (;;) {
      try {
        return void (await cluster.append(places[partition], { batch: batchOf([record], origin), isFirst: true }))
      } catch (error) {
        if (!isWalrusError(error)) throw error
        await pause(machine, 20)
      }
    }
  }
  return { config, append, trim: (before: number) => cluster.trim(places[0], before) }
}

/** Step n appends an order, an event and a state, and then trims the event. Each append waits for the previous one. */
async function startChain(world: World, suffix = '') {
  const client = connect(world)
  const orders = await writerOf(world, client, `orders${suffix}`, { ...SMALL, partitions: 3 })
  const events = await writerOf(world, client, `events${suffix}`, SMALL)
  const states = await writerOf(world, client, `states${suffix}`, { ...SMALL, cleanup: 'compact', deleteGraceMs: 0 })
  const chain = { steps: 0, isOver: false }
  const run = async (): Promise<void> => {
    for (; !chain.isOver; chain.steps++) {
      const n = chain.steps
      await orders.append(`${n}`, null, n % 3)
      await events.append(`${n}`)
      await states.append(`${n}`, `key ${n % KEYS}`)
      await states.append(`${n}`, `brief ${n}`)
      await states.append(null, `brief ${n}`)
      // Registering the producer's name used offset 0.
      await events.trim(n + 2)
    }
  }
  run().catch((error) => world.fail(error))
  return chain
}

/** Reads from a clone of the disk, so that the next backup finds the target unchanged. */
function contentOf(original: SimulatedDisk, topic: string, directory = TARGET) {
  const fs = original.clone()
  const config: TopicConfig = new TopicStore(fs, directory).get(topic)
  const records: { key: string; value: number | null }[] = []
  let sequences = 0
  for (let partition = 0; partition < config.partitions; partition++) {
    const log = openPartition({ fs, dateMs: () => 0 }, `${directory}/${topic}/${partition}`, config, partition)
    for (let offset = log.first; offset < log.next;) {
      offset = visitRecords(log.read(offset)!, ({ key, value }) => {
        records.push({ key: `${key && Buffer.from(key)}`, value: value && Number(Buffer.from(value)) })
      })
    }
    sequences += log.producers.lastSequence(producerIdOf('till')) + 1
    log.close()
  }
  return { records, values: records.map(({ value }) => value!).sort((one, other) => one - other), sequences }
}

const range = (from: number, to: number): number[] => Array.from({ length: to - from }, (_, index) => from + index)

/** Asserts that the backup is one consistent cut. Returns how many steps had begun when the cut was taken. */
function requireCut(fs: SimulatedDisk, suffix = '', directory = TARGET): number {
  const [orders, events, states] = ['orders', 'events', 'states'].map((name) => contentOf(fs, name + suffix, directory))
  const steps = orders.sequences
  expect(orders.values).toEqual(range(0, steps))
  expect([steps - 1, steps]).toContain(events.sequences)
  expect(states.sequences).toBeGreaterThanOrEqual(3 * (steps - 1))
  expect(states.sequences).toBeLessThanOrEqual(3 * events.sequences)
  const done = Math.floor(states.sequences / 3)
  expect(events.values.filter((n) => n >= done)).toEqual(range(done, events.sequences))
  const saved = Math.ceil(states.sequences / 3)
  const wanted = new Map(range(0, saved).map((n) => [`key ${n % KEYS}`, n]))
  if (states.sequences % 3 === 2) wanted.set(`brief ${done}`, done)
  const latest = new Map(states.records.map(({ key, value }) => [key, value]))
  expect(new Map([...latest].filter(([, value]) => value !== null))).toEqual(wanted)
  const reports = [...verifyLog({ fs, directory, nowMs: 0 })]
  expect(reports.flatMap((report) => [report, ...report.partitions]).flatMap(({ findings }) => findings)).toEqual([])
  return steps
}

function backUp(world: World, fs: SimulatedDisk, options: Partial<ClusterBackupOptions> = {}) {
  const { machine, cluster } = connect(world)
  const late: SimulatedDisk['open'] = (...args) => ({
    ...fs.open(...args),
    startSync(done) {
      let failure: Error | undefined
      try {
        this.sync()
      } catch (error) {
        failure = error as Error
      }
      machine.soon(() => done(failure))
    },
  })
  const disk = new Proxy(fs, { get: (_, name: 'open') => (name === 'open' ? late : fs[name as 'list'].bind(fs)) })
  const run = backupCluster({ machine: { ...machine, fs: disk }, cluster, target: TARGET, verify: true, ...options })
  return run.finally(() => cluster.close())
}

/** A backup source that runs `action`, and waits for it, between the first cut and the first read. */
function withPauseAfterCut(world: World, action: () => Promise<void>): ClusterDestination {
  const { cluster } = connect(world)
  const { askLeader } = ClusterDestination.prototype
  let acting: Promise<void> | undefined
  cluster.askLeader = async (place, call, isLoad) => {
    if (isLoad) acting ??= action()
    await acting
    return askLeader.call(cluster, place, call, isLoad) as never
  }
  return cluster
}

const adoptOn = (fs: SimulatedDisk, partial = false) =>
  adopt(
    { fs, lock: () => ({ release() {} }), dateMs: () => 0 },
    { dataDir: '/data', namespace: 'default', node: 1, partial },
  )

test.each(range(1, SEEDS + 1))(
  'each backup of a busy cluster is a consistent cut, despite trims, compaction and failovers (seed %i)',
  async (seed) => {
    const world = await started(seed, 4)
    const suffixes = ['', '2']
    const chains = [await startChain(world), await startChain(world, '2')]
    const disk = new SimulatedDisk()
    for (let round = 0; round < 5; round++) {
      await world.pass(400)
      const before = chains.map(({ steps }) => steps)
      const running = backUp(world, disk)
      const victim = round % 2 === 1 ? world.nodes[Math.floor(world.random() * 4)] : undefined
      await world.pass(world.random() * 50)
      if (victim !== undefined) world.kill(victim, false)
      expect(await world.settled('the backup ends', running)).toMatchObject({ topics: 6, partitions: 10 })
      if (victim !== undefined) world.start(victim)
      for (const [index, suffix] of suffixes.entries())
        expect(requireCut(disk, suffix)).toBeGreaterThanOrEqual(before[index])
    }
    expect(chains[0].steps).toBeGreaterThan(10)
  },
)

test('the next backup includes an added partition', async () => {
  const world = await started(1, 1)
  const [client, disk] = [connect(world), new SimulatedDisk()]
  const before = await writerOf(world, client, 'trips', SMALL)
  await world.settled('a record is appended', before.append('1'))
  await world.settled('the backup ends', backUp(world, disk))
  await world.settled('it is added', client.cluster.alterTopic('trips', { partitions: 2 }, before.config.createdMs))
  const after = await writerOf(world, client, 'trips', {})
  await world.settled('a record is appended', after.append('2', null, 1))
  await world.settled('the backup ends', backUp(world, disk))
  expect(contentOf(disk, 'trips').values).toEqual([1, 2])
})

test('a backup that retries with a later cut includes a partition that was added since the first cut', async () => {
  const world = await started(1, 1)
  const [client, disk] = [connect(world), new SimulatedDisk()]
  const before = await writerOf(world, client, 'trips', SMALL)
  await world.settled('a record is appended', before.append('1'))
  await world.settled('a record is appended', (await writerOf(world, client, 'doomed', {})).append('0'))
  let resume: (() => void) | undefined
  const cluster = withPauseAfterCut(world, () => {
    return new Promise((resolve) => {
      resume = resolve
    })
  })
  const running = backUp(world, disk, { cluster })
  await world.until('the first cut is made', () => resume !== undefined)
  await world.settled('it is added', client.cluster.alterTopic('trips', { partitions: 2 }, before.config.createdMs))
  await world.settled('a record is appended', (await writerOf(world, client, 'trips', {})).append('2', null, 1))
  await world.settled('the first cut is overtaken', client.cluster.deleteTopic('doomed'))
  resume!()
  expect(await world.settled('the backup ends', running)).toMatchObject({ topics: 1, partitions: 2 })
  expect(contentOf(disk, 'trips').values).toEqual([1, 2])
})

test('a power loss at any point of a backup leaves the old cut or the new one, and the next backup resumes', async () => {
  const world = await started(1, 1)
  const chain = await startChain(world)
  const former = new SimulatedDisk()
  await world.until('some steps are done', () => chain.steps >= 5)
  await world.settled('the backup ends', backUp(world, former))
  const stepsBefore = requireCut(former)
  await world.until('more steps are done', () => chain.steps >= stepsBefore + 9)
  chain.isOver = true
  await world.pass(2000)
  const seen = new Set<number>()
  for (let calls = 0, isDone = false; !isDone; calls += 61) {
    const disk = former.clone()
    disk.callsLeft = calls
    const outcome = backUp(world, disk).then(Boolean, (error) => (disk.isDead ? false : Promise.reject(error)))
    isDone = await world.settled('the backup ends', outcome)
    disk.losePower(randomOf(calls))
    disk.callsLeft = Number.POSITIVE_INFINITY
    const adopted = disk.clone()
    adoptOn(adopted)
    seen.add(requireCut(adopted, '', '/data/node-1'))
    await world.settled('the backup ends', backUp(world, disk))
    expect(requireCut(disk)).toBe(chain.steps)
  }
  expect([...seen]).toEqual([stepsBefore, chain.steps])
  expect(await world.settled('the backup ends', backUp(world, former))).not.toMatchObject({ bytes: 0 })
  expect(await world.settled('the backup ends', backUp(world, former))).toMatchObject({ bytes: 0, copied: 0 })
})

test("a backup handles deleted and recreated topics, and refuses to overwrite another cluster's backup", async () => {
  const world = await started(1, 1)
  const client = connect(world)
  const fill = async (topic: string, value: string): Promise<void> =>
    world.settled('a record is stored', (await writerOf(world, client, topic, {})).append(value))
  await fill('again', '1')
  const disk = new SimulatedDisk()
  await world.settled('the backup ends', backUp(world, disk))
  await world.settled('the topic is deleted', client.cluster.deleteTopic('again'))
  await fill('again', '2')
  await fill('doomed', '3')
  const cluster = withPauseAfterCut(world, () => client.cluster.deleteTopic('doomed'))
  expect(await world.settled('the backup ends', backUp(world, disk, { cluster }))).toMatchObject({ topics: 1 })
  expect(new TopicStore(disk, TARGET).list()).toMatchObject([{ name: 'again' }])
  expect(contentOf(disk, 'again').values).toEqual([2])
  const [replaced] = disk.list(TARGET).filter((name) => name.startsWith('.replaced-again.'))
  disk.rename(`${TARGET}/${replaced}`, `${TARGET}/earlier`)
  expect(contentOf(disk, 'earlier').values).toEqual([1])

  const other = await started(2, 1)
  await expect(other.settled('the backup ends', backUp(other, disk))).rejects.toThrow('another cluster')
})

test('an interrupted first backup, or a backup that lacks a partition, is adopted only with the `partial` option', async () => {
  const world = await started(1, 1)
  await startChain(world)
  const disk = new SimulatedDisk()
  expect(await world.settled('the backup ends', backUp(world, disk, { isStopped: () => true }))).toBe('stopped')
  expect(() => adoptOn(disk)).toThrow('is not one consistent cut')
  await world.settled('the backup ends', backUp(world, disk))
  disk.removeTree(`${TARGET}/orders/1`)
  expect(() => adoptOn(disk)).toThrow('lacks partition orders/1')
  expect(adoptOn(disk, true)).toHaveLength(3)
})

test('a hold on writes expires if the backup that requested it disappears', async () => {
  const world = await started(1, 1)
  const orders = await writerOf(world, connect(world), 'orders', {})
  await world.settled('writes are held', world.at(world.nodes[0]).holdWrites(1, 60_000))
  let isStored = false
  let isTrimmed = false
  void orders.append('1').then(() => (isStored = true))
  void orders.trim(1).then(() => (isTrimmed = true))
  await world.pass(HOLD_MS_MAX / 2)
  expect([isStored, isTrimmed]).toEqual([false, false])
  await world.pass(HOLD_MS_MAX)
  expect([isStored, isTrimmed]).toEqual([true, true])
})

test('adoption rewinds a committed offset that is beyond the end of the log, before the node accepts any append', async () => {
  const old = await started(1, 1)
  const client = connect(old)
  const orders = await writerOf(old, client, 'orders', {})
  await old.settled('a record is stored', orders.append('1'))
  const cursors = await writerOf(old, client, CURSOR_TOPIC, CURSOR_TOPIC_REQUEST)
  const key = { topic: 'orders', createdMs: orders.config.createdMs, partition: 0, generation: 1 }
  for (const [group, offset] of [['ahead', 4] as const, ['behind', 1] as const])
    await old.settled('a commit is stored', cursors.append(encodeCursor({ ...key, group, offset })))

  const disk = new SimulatedDisk()
  await old.settled('the backup ends', backUp(old, disk))
  adoptOn(disk)
  const world = new World(2)
  world.add(false, { disk })
  await world.until('the node serves', () => world.serving.length === 1)
  const restored = connect(world)
  for (let count = 0; count < 4; count++) await writerOf(world, restored, 'orders', {})
  const groups = await world.settled('the groups', restored.cluster.groups('orders'))
  expect(groups.map(({ group, cursors }) => `${group} ${cursors[0].offset}`).sort()).toEqual(['ahead 2', 'behind 1'])
})

test('a group that was deleted between two backups stays deleted', async () => {
  const old = await started(1, 1)
  const [client, disk] = [connect(old), new SimulatedDisk()]
  const orders = await writerOf(old, client, 'orders', {})
  const cursors = await writerOf(old, client, CURSOR_TOPIC, CURSOR_TOPIC_REQUEST)
  const key = { topic: 'orders', createdMs: orders.config.createdMs }
  const cursor = { partition: 0, generation: 1 }
  for (const group of ['deleted', 'kept'])
    await old.settled('a commit is stored', cursors.append(encodeCursor({ ...key, ...cursor, group, offset: 1 })))
  await old.settled('the backup ends', backUp(old, disk))
  const deletion = { ...key, group: 'deleted', cursors: [{ ...cursor, offset: null }], isWhole: true }
  await old.settled('it is deleted', client.cluster.changeGroup(deletion))
  await old.settled('the backup ends', backUp(old, disk))

  adoptOn(disk)
  const world = new World(2)
  world.add(false, { disk })
  await world.until('the node serves', () => world.serving.length === 1)
  expect(await world.settled('the groups', connect(world).cluster.groups('orders'))).toMatchObject([{ group: 'kept' }])
})

test('a log with a batch that is too large to replicate is not adopted', () => {
  const fs = new SimulatedDisk()
  const config = new TopicStore(fs, TARGET).open('videos', {}, { durability: 'os' }, 0)
  const log = openPartition({ fs, dateMs: () => 0 }, `${TARGET}/videos/0`, config, 0)
  const half = { value: new Uint8Array(CLUSTER_BATCH_BYTES_MAX / 2) }
  const { region, length } = encodeBatch([half, half], {
    producerId: 0,
    producerEpoch: 0,
    sequenceFirst: 0,
    timestampMs: 0,
  })
  log.append(region, length, 1)
  log.close()
  expect(() => adoptOn(fs)).toThrow('a cluster replicates at most')
  expect(fs.list('/data')).toEqual(['default'])
})
