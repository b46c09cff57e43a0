import {
  backupLog,
  decodeRecords,
  encodeBatch,
  loadState,
  openWatermarks,
  PartitionLog,
  producerIdOf,
  Region,
  registerProducers,
  removeTrimmed,
  TopicStore,
  verifyLog,
  writeState,
} from '@walrus-log/core'
import { expect, test } from 'vitest'
import { ClusterDestination } from '#cluster/client/cluster-destination.js'
import { adopt } from '#cluster/node/membership/adoption.js'
import { copyUnsynced } from '../../../core/test/support/copy-unsynced.js'
import { randomOf } from '../../../core/test/support/random.js'
import { SimulatedDisk } from '../../../core/test/support/simulated-disk.js'
import { isClusterHealthy } from './checks.js'
import { addressOf, CLIENT_PORT, World } from './world.js'

const LOG = '/data/default'
const PARTITION = `${LOG}/orders/0`
const [FIRST, NAMED_FROM, NEXT] = [7, 12, 24]

function openOn(disk: SimulatedDisk, producersSince?: number): PartitionLog {
  const sizes = { segmentBytes: 4096, segmentEntries: 5 }
  return PartitionLog.open({
    fs: disk,
    directory: PARTITION,
    partition: 0,
    ...sizes,
    recovery: 'strict',
    now: () => 0,
    producersSince,
  })
}

/** Writes a log that was opened four times and then trimmed. A named producer wrote to it the last two times that it was open. */
function writeLog(disk: SimulatedDisk): void {
  new TopicStore(disk, LOG).open('orders', { codec: 'utf8', segmentEntries: 5 }, { durability: 'none' }, 0)
  for (let from = 0; from < NEXT; from += 6) {
    const isNamed = from >= NAMED_FROM
    const [name] = isNamed ? registerProducers(disk, `${LOG}/orders`, [{ name: 'till', offsets: [from] }]).opened : []
    const { id, epoch } = (name ?? { id: 1, epoch: 0 }) as { id: number; epoch: number }
    const log = openOn(disk, isNamed ? NAMED_FROM : undefined)
    for (let offset = from; offset < from + 6; offset++) {
      const origin = { producerId: id, producerEpoch: epoch, sequenceFirst: offset % NAMED_FROM, timestampMs: 0 }
      log.appendBatch(encodeBatch([{ value: Buffer.from(`order ${offset}`) }], origin).region, 0)
    }
    log.sync()
    log.close()
  }
  writeState(disk, PARTITION, { offsetFirst: FIRST })
  removeTrimmed(disk, PARTITION, 20)
  openWatermarks(disk, LOG, { opening: 1, pid: 1, openedMs: 0 })
}

const adoptOn = (fs: SimulatedDisk) =>
  adopt({ fs, lock: () => ({ release() {} }), dateMs: () => 0 }, { dataDir: '/data', namespace: 'default', node: 1 })

const findingsOf = (fs: SimulatedDisk, directory: string) =>
  [...verifyLog({ fs, directory, nowMs: 0 })].flatMap(({ partitions }) =>
    partitions.flatMap(({ findings }) => findings),
  )

test('an adopted copy of a backup survives a power loss', () => {
  for (let seed = 1; seed <= 5; seed++) {
    const disk = new SimulatedDisk()
    writeLog(disk)
    disk.remove(`${LOG}/watermarks`)
    disk.rename('/data', '/backup')
    copyUnsynced(disk, '/backup', '/data')
    adoptOn(disk)
    disk.losePower(randomOf(seed))
    expect([...verifyLog({ fs: disk, directory: '/data/node-1', nowMs: 0 })]).toMatchObject([
      { topic: 'orders', findings: [], partitions: [{ findings: [], records: 19 }] },
    ])
  }
})

test('a power loss at any point of an adoption leaves either the original log or the adopted node, and a rerun finishes the job', () => {
  const original = new SimulatedDisk()
  writeLog(original)
  adoptOn(original)
  const adopted = (disk: SimulatedDisk) => ['/data', '/data/node-1/orders/0'].map((folder) => disk.list(folder).sort())
  for (let calls = 0, isDone = false; !isDone; calls += 3) {
    const disk = new SimulatedDisk()
    writeLog(disk)
    disk.callsLeft = calls
    try {
      adoptOn(disk)
      isDone = true
    } catch (error) {
      if (!disk.isDead) throw error
    }
    disk.losePower(randomOf(calls))
    disk.callsLeft = Number.POSITIVE_INFINITY
    if (!disk.exists('/data/node-1')) {
      const log = openOn(disk, NAMED_FROM)
      expect([log.offsetFirst, log.offsetNext, log.producers.lastSequence(producerIdOf('till'))]).toEqual([
        FIRST,
        NEXT,
        11,
      ])
      log.close()
    }
    expect(adoptOn(disk)).toMatchObject([{ name: 'orders' }])
    expect(adopted(disk)).toEqual(adopted(original))
    expect(findingsOf(disk, '/data/node-1')).toEqual([])
  }
})

test('if an update of a backup is killed at any point, adopting the backup yields either the old or the new version', () => {
  const original = new SimulatedDisk()
  writeLog(original)
  const target = '/backup/default'
  original.makeDirectory(target)
  const backUp = (fs: SimulatedDisk) => Array.from(backupLog({ fs, directory: LOG, target, verify: true, nowMs: 1 }))
  backUp(original)
  writeState(original, PARTITION, { offsetFirst: NAMED_FROM })
  const firsts = new Set<number>()
  for (let calls = 0, isDone = false; !isDone; calls++) {
    const disk = original.clone()
    disk.callsLeft = calls
    try {
      backUp(disk)
      isDone = !disk.isDead
    } catch (error) {
      if (!disk.isDead) throw error
    }
    disk.restart()
    adopt(
      { fs: disk, lock: () => ({ release() {} }), dateMs: () => 2 },
      { dataDir: '/backup', namespace: 'default', node: 1 },
    )
    expect(disk.list('/backup/node-1')).not.toContain('.next')
    firsts.add(loadState(disk, '/backup/node-1/orders/0').offsetFirst)
  }
  expect([...firsts]).toEqual([FIRST, NAMED_FROM])
})

test('a corrupt log is not adopted, and is left in place', () => {
  const disk = new SimulatedDisk()
  writeLog(disk)
  disk.open(`${PARTITION}/00000000000000000010.log`, 'write').write(Uint8Array.of(1, 2, 3), 0, 3, 150)
  expect(() => adoptOn(disk)).toThrow('SEGMENT_CORRUPT')
  expect(disk.list('/data')).toEqual(['default'])
})

test('nodes that join an adopted log replicate its records and producer names, and continue without the first node', async () => {
  const world = new World(1)
  const first = world.add()
  writeLog(first.disk)
  adoptOn(first.disk)
  await world.until('the first node serves', () => world.serving.length === 1)
  const others = [world.add(), world.add()]
  await world.until('all nodes serve', () => world.serving.length === 3)
  await world.until('all nodes have replicas', () =>
    world.settled('the status', isClusterHealthy(world, { copiesMin: 3 })),
  )
  world.kill(first, true)
  const seeds = [{ host: addressOf(others[0].host), port: CLIENT_PORT }]
  const cluster = new ClusterDestination(world.program().machine, seeds, 30_000)
  const { config, ends } = await world.settled('the topic is open', cluster.openTopic('orders', {}))
  expect([config.durability, ends]).toEqual(['os', [{ first: FIRST, next: NEXT, divergences: [] }]])
  const place = { topic: 'orders', createdMs: config.createdMs, partition: 0 }
  const till = await world.settled('the producer is open', cluster.openProducer('till', [place]))
  expect(till).toMatchObject({ epoch: 3, lastSequences: [11] })
  const bytes = (await world.settled('a record is read', cluster.read(place, FIRST, 1, FIRST + 1)))!
  const region = Region.allocate(bytes.length)
  region.u8.set(bytes)
  expect(Buffer.from(decodeRecords(region, 0)[0].value!).toString()).toBe(`order ${FIRST}`)
  const { current_segment, sealed_segments } = await world.settled(
    'the state',
    others[0].node!.parts.text.state('orders'),
  )
  expect(sealed_segments).toMatchObject({ 4: NEXT })
  expect(current_segment).toBeGreaterThan(4)
  // The lease numbers of an added partition start at the same value as those of the adopted partitions.
  await world.settled('a partition is added', cluster.alterTopic('orders', { partitions: 2 }, config.createdMs))
  const added = await world.settled('it has a leader', cluster.openProducer('till', [{ ...place, partition: 1 }]))
  expect(added.lastSequences).toEqual([-1])
  const { catalog } = others[0].node!.parts
  await world.until('the node knows the lease', () => catalog.chains.has('orders/1'))
  expect(catalog.chains.get('orders/1')![0].number).toBe(4)
  world.start(first)
  await world.until('the cluster is healthy', () =>
    world.settled('the status', isClusterHealthy(world, { copiesMin: 3 })),
  )
  await world.pass(1000)
  for (const { id, disk } of world.nodes) expect(findingsOf(disk, `/data/node-${id}`)).toEqual([])
})
