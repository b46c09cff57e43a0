import { producerIdOf, TopicStore } from '@walrus-log/core'
import { expect, onTestFailed, test } from 'vitest'
import { backupCluster } from '#cluster/backup/cluster-backup.js'
import { openPartition } from '#cluster/backup/partition-files.js'
import { adopt } from '#cluster/node/membership/adoption.js'
import { SimulatedDisk } from '../../../core/test/support/simulated-disk.js'
import { trim } from '../applications/stopped-node.js'
import { Client } from './clients.js'
import { firstOnDisk, TIERED, TierClient, TOPIC } from './tier-client.js'
import { World, type WorldNode } from './world.js'
import { STORE_URL, WorldStore } from './world-store.js'

// Scripted stories of a cluster with an object store. The randomized story is in tier.test.ts.

const unlocked = (fs: SimulatedDisk) => ({ fs, lock: () => ({ release() {} }), dateMs: () => 0 })

function begin() {
  const lines: string[] = []
  onTestFailed(() => console.error(lines.join('\n')))
  const world = new World(1, (line) => lines.push(line))
  world.ways.leaseCheckMs = 3_600_000
  const store = new WorldStore(world)
  store.sweepMs = 3_600_000
  const done = <Value>(promise: Promise<Value>): Promise<Value> => world.settled('the call completes', promise)
  const logged = (text: string) => world.until(`a node logs '${text}'`, () => lines.some((line) => line.includes(text)))
  const restart = async (node: WorldNode, flags: WorldNode['flags'] = {}): Promise<string> => {
    world.kill(node, false)
    Object.assign(node.flags, flags)
    node.isWanted = false
    world.start(node)
    await world.until('it serves or ends', () => node.node !== undefined || node.ending !== '')
    return node.ending
  }
  return { world, store, bucket: store.bucket, lines, done, logged, restart }
}

/** Starts a cluster whose topic has 61 offsets. At least the first 40 have been offloaded from the disks. */
async function tiered(nodes: number, settings = {}, threads = 1) {
  const scene = begin()
  const { world, done } = scene
  world.ways.threads = threads
  await world.grow(nodes)
  const client = new TierClient(world)
  await done(client.create(settings))
  await done(client.append(30))
  const status = () => done(world.serving[0].node!.parts.reads.partitionStatus(TOPIC, 0))
  const replicas = async (): Promise<WorldNode[]> => {
    const { holder: leader, copies } = await status()
    return [leader, ...copies.filter((id) => id !== leader)].map((id) => world.nodes[id - 1])
  }
  await world.until('the disks have only the tail', async () =>
    (await replicas()).every((node) => firstOnDisk(node) >= 40),
  )
  await world.pass(2000)
  return { ...scene, client, status, replicas }
}

test('old offsets are served by every node, by the text protocol, and at the ports of data threads', async () => {
  const { world, client, done, status, bucket } = await tiered(3, { copies: 2, compression: 'zstd' }, 2)
  expect((await status()).first).toBe(0)
  for (const node of world.nodes) {
    expect(await done(node.node!.parts.reads.methods.read(`${TOPIC}/0`, 3))).toMatchObject({ first: 3 })
    expect(await done(new Client(world, node).ask(`GET ${TOPIC}`))).toBe(`OK ${client.records[node.id]!.value}`)
  }
  const { copies } = await status()
  for (const id of copies) expect(await done(world.moveReplica(world.nodes[id - 1], `${TOPIC}/0`, 1))).toBe(true)
  await done(client.append(1))
  await world.pass(1000)
  expect(await done(client.readAll())).toBe(0)
  const { timestampMs } = client.records[11]!
  expect(await done(client.cluster.offsetOfTime(client.place, timestampMs))).toBe(11)
  const { bytes, storedBytes } = await done(client.cluster.sizeOf(client.place))
  expect(bytes).toBeGreaterThan(62 * 100)
  expect(storedBytes).toBeLessThan(bytes)
  // These offsets are not cached. The error must keep its code as it passes through the data thread.
  await done(client.append(20))
  await world.pass(4000)
  bucket.outage = 'transient'
  await expect(done(client.readAt(70))).rejects.toMatchObject({ code: 'STORE_UNAVAILABLE' })
})

test('a new replica starts at the local tail, and knows the producers when it becomes the leader', async () => {
  const { world, client, done, replicas, bucket } = await tiered(2, { copies: 1 })
  const [old] = await replicas()
  const { get, put } = bucket.counts
  await done(world.at(old).drain(old.id))
  await world.until('the other node has it', async () => !(await replicas()).includes(old))
  expect(firstOnDisk((await replicas())[0])).toBeGreaterThanOrEqual(40)
  expect(bucket.counts).toMatchObject({ get, put })
  await done(client.append(1))
  expect(await done(client.readAll())).toBe(0)
})

test('the cluster keeps working during a store outage, and uploads resume afterwards', async () => {
  const { world, client, done, logged, restart, bucket } = await tiered(1)
  const [node] = world.nodes
  const metric = async (name: string): Promise<number> => {
    // `measure` also queries the real file system, which takes no simulated time.
    const [metrics] = await Promise.all([node.node!.measure(), world.pass(100)])
    return metrics.find((one) => one.name === name)!.values[0].value
  }
  bucket.outage = 'transient'
  expect(await restart(node)).toBe('')
  await done(client.append(12))
  await logged('object store uploads are failing')
  await world.pass(5000)
  await expect(done(client.readAt(1))).rejects.toMatchObject({ code: 'STORE_UNAVAILABLE' })
  await done(client.readAt(60))
  const got = new Client(world, node).ask(`GET ${TOPIC}`)
  await world.pass(2000)
  expect(firstOnDisk(node)).toBeLessThan(60)
  expect(await metric('walrus_store_lag_bytes')).toBeGreaterThan(2000)
  expect(await metric('walrus_store_lag_seconds')).toBeGreaterThan(5)
  bucket.heal()
  expect(await done(got)).toBe(`OK ${client.records[1]!.value}`)
  await logged('object store uploads are working again')
  await world.until('the disk has only the tail', () => firstOnDisk(node) > 60)
  await world.pass(1000)
  expect(await metric('walrus_store_lag_bytes')).toBe(0)
})

test('a leader logs an error if it cannot rebuild the producer state for an upload', async () => {
  const { world, client, done, restart, logged, lines } = await tiered(1)
  const [node] = world.nodes
  // A restart makes the tier thread forget the producer state of its last upload.
  await restart(node)
  await done(client.append(1))
  const folder = `/data/node-1/${TOPIC}/0`
  for (const name of node.disk.list(folder)) if (name.endsWith('.producers')) node.disk.remove(`${folder}/${name}`)
  await done(client.append(8))
  await world.pass(2000)
  expect(lines.filter((line) => line.includes('uploads keep failing'))).toEqual([])
  await logged(`uploads keep failing, so the records stay on the replicas' disks: ${folder} has no intact .producers`)
  expect(await done(client.readAll())).toBe(0)
})

test('reads that wait for an unresponsive store do not block other reads on their connection', async () => {
  const { world, client, done, bucket } = await tiered(1)
  bucket.intercept = () => new Promise(() => {})
  const cold = Array.from({ length: 40 }, () => client.readAt(1).catch((error) => error.code))
  await world.pass(500)
  const sinceMs = world.clock.nowMs()
  await done(client.readAt(60))
  expect(world.clock.nowMs() - sinceMs).toBeLessThan(500)
  expect(new Set(await done(Promise.all(cold)))).toEqual(new Set(['STORE_UNAVAILABLE']))
})

test.each(['flip', 'cut', 'remove'] as const)(
  'a read error names the damaged object, and a trim can skip that object (damage: %s)',
  async (how) => {
    const { client, done, store, bucket, logged } = await tiered(1)
    const { key, name, next } = store.objects()[0]
    if (how === 'remove') bucket.objects.delete(key)
    else bucket.damage(key, how, bucket.objects.get(key)!.length - 300)
    await expect(done(client.readAll())).rejects.toMatchObject({
      code: 'SEGMENT_CORRUPT',
      message: expect.stringContaining(name),
    })
    await logged(name)
    await done(client.cluster.trim(client.place, next!))
    expect(await done(client.readAll())).toBe(next)
  },
)

test('trims, retention and topic deletion remove objects from the bucket without waiting for a sweep', async () => {
  const { world, client, done, store, status } = await tiered(1)
  await done(client.cluster.trim(client.place, 20))
  await world.until('the trimmed objects are gone', () => store.objects()[0].next! > 20)
  await expect(done(client.readAt(19))).rejects.toMatchObject({ code: 'OFFSET_OUT_OF_RANGE', first: 20 })
  await done(client.cluster.openTopic(TOPIC, { retention: { bytes: 5000 } }))
  await world.until('retention has counted the bucket', async () => (await status()).first! > 20)
  await world.pass(2000)
  expect((await done(client.cluster.sizeOf(client.place))).storedBytes).toBeGreaterThanOrEqual(5000)
  expect(await done(client.readAll())).toBeLessThan(40)
  await done(client.cluster.deleteTopic(TOPIC))
  await world.until('the bucket is empty', () => store.objects().length === 0)
})

test('expiry of old records on the disks does not remove younger records from the bucket', async () => {
  const { world, client, done, status } = await tiered(1)
  await done(client.cluster.openTopic(TOPIC, { localRetention: { bytes: 3000 } }))
  await world.pass(5000)
  await done(client.append(8))
  await done(client.append(16, 1))
  await world.pass(3000)
  await done(client.cluster.openTopic(TOPIC, { retention: { ms: 8000 }, segmentMs: null }))
  await world.pass(2000)
  expect((await status()).first).toBeGreaterThan(40)
  expect((await status()).first).toBeLessThanOrEqual(61)
  await world.until('the younger records expire', async () => (await status()).first! > 90)
})

test('an upload that finishes late replaces nothing, and its object is deleted', async () => {
  const { world, client, done, store, bucket, replicas } = await tiered(3)
  const [leader] = await replicas()
  let release!: (fate: 'ok') => void
  bucket.intercept = ({ method, client }) =>
    method === 'put' && client === `node ${leader.id}` ? new Promise((resolve) => (release = resolve)) : undefined
  await done(client.append(8))
  await world.until('the upload hangs', () => release !== undefined)
  world.pause(leader)
  await done(client.append(12))
  await world.until('another leader has uploaded', () => store.objects().some(({ next }) => next! > 85))
  bucket.intercept = undefined
  release('ok')
  world.unpause(leader)
  await world.pass(5000)
  const objects = store.objects().filter(({ level }) => level === 0)
  expect(objects.map(({ first }) => first)).toEqual([0, ...objects.slice(0, -1).map(({ next }) => next)])
  expect(await done(client.readAll())).toBe(0)
})

test("a sweep invalidates a pending upload before it deletes the upload's object", async () => {
  const { world, store, bucket, lines, done } = begin()
  store.sweepMs = 5000
  store.limits.objectBytes = 1
  await world.grow(1)
  const client = new TierClient(world)
  await done(client.create())
  // Let an object be uploaded, but hold back its index page.
  let release!: (fate: 'ok') => void
  bucket.intercept = ({ method, key }) =>
    method === 'put' && key.endsWith('.1') ? new Promise((resolve) => (release = resolve)) : undefined
  await done(client.append(30))
  await world.until('the upload hangs', () => release !== undefined)
  const count = store.objects().length
  await world.until('its object is deleted', () => store.objects().length < count)
  bucket.intercept = undefined
  release('ok')
  await world.until('the disk has only the tail', () => firstOnDisk(world.nodes[0]) >= 40)
  expect(await done(client.readAll())).toBe(0)
  // Had the upload committed, the leader would have found its object missing, and uploaded the records again.
  expect(lines.filter((line) => line.includes('is missing'))).toEqual([])
})

test('trimming the only replica by hand loses no records that are in the bucket', async () => {
  const { world, client, done, bucket, restart, logged, status } = await tiered(1)
  const [node] = world.nodes
  const trimByHand = async (before: number): Promise<void> => {
    world.kill(node, false)
    trim(node, TOPIC, before)
    await restart(node)
    await world.pass(4000)
  }
  await trimByHand(53)
  expect(await done(client.readAll())).toBe(0)
  bucket.outage = 'transient'
  await done(client.append(12))
  await trimByHand(81)
  await logged("'walrus trim orders --partition 0 --before 81 --cluster HOST:PORT'")
  expect((await status()).first).toBe(0)
})

/** Rescues a partition from a replica that has missed `missed` batches. A later upload was still in flight when the leader froze. */
async function rescued(missed: number) {
  const { world, client, done, bucket, store, replicas } = await tiered(5)
  const [leader, other, late] = await replicas()
  const storedEnd = (): number => Math.max(...store.objects().map(({ next = 0 }) => next))
  world.kill(late, false)
  await done(client.append(missed))
  await world.pass(2500)
  const stored = storedEnd()
  let release!: (fate: 'ok') => void
  bucket.intercept = ({ method }) => (method === 'put' ? new Promise((resolve) => (release = resolve)) : undefined)
  await done(client.append(6))
  await world.until('the upload hangs', () => release !== undefined)
  bucket.intercept = undefined
  expect(await replicas()).toEqual([leader, other, late])
  world.pause(leader)
  world.kill(other, false)
  world.start(late)
  await world.until('the node serves', () => late.node !== undefined)
  await world.pass(5000)
  const { end } = await done(world.at(late).rescue(TOPIC, 0, 0))
  release('ok')
  world.unpause(leader)
  await world.pass(8000)
  client.records.length = end
  expect(await done(client.readAll())).toBe(0)
  for (let count = 0; count < 30; count++)
    expect(await done(new Client(world, late).ask(`PUT ${TOPIC} ${count}`))).toBe('OK')
  await world.until('they have left the disk', () => firstOnDisk(late) > end)
  const { first, values } = await done(late.node!.parts.reads.read(`${TOPIC}/0`, end))
  expect(Buffer.from(values[end - first]!).toString()).toBe('0')
  return { stored, end, reopen: () => done(client.reopen()) }
}

test('after a rescue, the partition continues from the last offset in the bucket', async () => {
  const { stored, end, reopen } = await rescued(10)
  expect(stored).toBeGreaterThan(61)
  expect(end).toBe(stored)
  // The last offset is `stored - 1`, and sequences are one lower than offsets, because sequence 0 is at offset 1.
  expect(await reopen()).toEqual({ epoch: 2, lastSequence: stored - 2 })
})

test('a rescue discards records that are being uploaded, and the bucket gets their replacements', async () => {
  expect((await rescued(0)).end).toBe(61)
})

test('garbage collection spares an upload that can still be committed to the metadata', async () => {
  const { world, done, store } = await tiered(1)
  const [node] = world.nodes
  const last = store.objects().findLast(({ level }) => level === 0)!
  const thread = store.threadOf(node, world.program().machine, STORE_URL)
  const garbage = async (version: number) =>
    (await done(thread.run(['call', 0, 'garbage', [{ partition: last.partition, version, root: [] }, [last]]])))[2]
  expect(await garbage(last.version)).toEqual([])
  expect(await garbage(last.version + 1)).toEqual([`topics/${last.partition}/${last.name}`])
})

test("a backup includes old offsets that exist only in the bucket, as well as the producers' sequences", async () => {
  const { world, client, done } = await tiered(1)
  await done(client.cluster.trim(client.place, 14))
  const fs = new SimulatedDisk()
  fs.makeDirectory('/backup')
  await done(
    backupCluster({
      machine: world.program(undefined, fs).machine,
      cluster: client.cluster,
      target: '/backup',
      verify: true,
    }),
  )
  const config = new TopicStore(fs, '/backup').get(TOPIC)
  const log = openPartition({ fs, dateMs: () => 0 }, `/backup/${TOPIC}/0`, config, 0)
  expect([log.first, log.next, log.producers.lastSequence(producerIdOf('till'))]).toEqual([14, 61, 59])
  expect(log.producers.epochOf(producerIdOf('till'))).toBe(1)
})

test('a compacted topic stays local, and a topic with offloaded records cannot be made compacted', async () => {
  const { world, client, done, store } = await tiered(1)
  const compact = () => done(client.cluster.openTopic(TOPIC, { cleanup: 'compact' }))
  await expect(compact()).rejects.toThrow('only the object store has offsets below')
  await done(client.cluster.trim(client.place, firstOnDisk(world.nodes[0])))
  await compact()
  await done(client.append(20))
  await world.pass(4000)
  expect(store.objects()).toEqual([])
  await expect(done(client.cluster.openTopic('other', { ...TIERED, durability: 'store' }))).rejects.toThrow(
    "use 'disk'",
  )
})

test('nothing is uploaded until all members are configured with the store, and from then on no node can run without it', async () => {
  const { world, store, done, logged, restart } = begin()
  world.flags.store = undefined
  await world.grow(3)
  const [one, two, three] = world.nodes
  const client = new TierClient(world)
  await done(client.create())
  await done(client.append(30))
  for (const node of [one, two]) expect(await restart(node, { store: STORE_URL })).toBe('')
  await logged('restart node 3 with it')
  await world.pass(3000)
  expect(store.objects()).toEqual([])
  // Node 3 registers as having the store, but dies before it records that the cluster depends on the store.
  expect(await restart(three, { store: STORE_URL })).toBe('')
  world.kill(three, false)
  await world.until('the disks have only the tail', () => firstOnDisk(one) >= 40)
  three.flags.store = undefined
  world.start(three)
  await logged('start node 3 with that store')
  await world.pass(3000)
  expect(three.node).toBeUndefined()
  expect(await restart(three, { store: STORE_URL })).toBe('')

  expect(await restart(one, { store: undefined })).toContain(`keeps records in the object store ${STORE_URL}`)
  expect(await restart(one, { store: 's3://bucket/empty' })).toContain('start node 1 with that store')
  for (const url of [undefined, 's3://bucket/empty']) {
    const joining = world.add(false, { flags: { store: url }, isWanted: false })
    await world.until('the request is refused', () =>
      joining.ending.includes(`start node ${joining.id} with that store`),
    )
  }
  expect(store.bucket.keys('empty/')).toEqual([])
})

test('a node refuses to start if its credentials are wrong, its bucket is missing, or its prefix is already in use', async () => {
  const { world, bucket, restart } = begin()
  await world.grow(1)
  const [node] = world.nodes
  for (const fault of ['credentials', 'bucket'] as const) {
    bucket.outage = fault
    expect(await restart(node)).toContain(`(${fault})`)
  }
  bucket.heal()
  bucket.objects.set('log/commits/1', Uint8Array.of(1))
  expect(await restart(node, { store: 's3://bucket/log' })).toContain('belong to no cluster, such as commits/1')
  const founder = world.add(true, { isWanted: false })
  await world.until('the request is refused', () => founder.ending.includes('belongs to another cluster'))
  bucket.objects.delete('shop/cluster')
  expect(await restart(node, { store: STORE_URL })).toContain("no longer has this cluster's object")
})

test('a log that is mirrored to a store is not adopted', () => {
  const fs = new SimulatedDisk()
  fs.makeDirectory('/data/default')
  fs.open('/data/default/.store', 'create').close()
  const options = { dataDir: '/data', namespace: 'default', node: 1 }
  expect(() => adopt(unlocked(fs) as never, options)).toThrow("copy the whole log with 'walrus backup TARGET --dir ")
})

test('an added partition is uploaded to the store, and is read from there after a failover', async () => {
  const { world, client, done, restart } = await tiered(3)
  await done(client.cluster.alterTopic(TOPIC, { partitions: 2 }, client.place.createdMs))
  const added = new TierClient(world)
  await done(added.create({}, 1))
  await done(added.append(30))
  await world.until('the disks have only the tail', () => world.nodes.every((node) => firstOnDisk(node, 1) >= 40))
  const { holder: leader } = await done(world.serving[0].node!.parts.reads.partitionStatus(TOPIC, 1))
  expect(await restart(world.nodes[leader - 1])).toBe('')
  await done(added.append(1))
  expect(await done(Promise.all([client.readAll(), added.readAll()]))).toEqual([0, 0])
})
