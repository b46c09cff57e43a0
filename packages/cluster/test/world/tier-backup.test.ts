import { backupLog, isIncomplete, producerIdOf, TopicStore } from '@walrus-log/core'
import { expect, onTestFailed, test } from 'vitest'
import { openPartition } from '#cluster/backup/partition-files.js'
import { adopt } from '#cluster/node/membership/adoption.js'
import type { SimulatedDisk } from '../../../core/test/support/simulated-disk.js'
import { trim } from '../applications/stopped-node.js'
import { firstOnDisk, TierClient, TOPIC } from './tier-client.js'
import { World, type WorldNode } from './world.js'
import { BACKUP, STORE_URL, WorldStore } from './world-store.js'

// Tests of backing up a tiered node's folder after its cluster is gone.

const unlocked = (fs: SimulatedDisk) => ({ fs, lock: () => ({ release() {} }), dateMs: () => 0 })

async function tiered(nodes: number, settings = {}) {
  const lines: string[] = []
  onTestFailed(() => console.error(lines.join('\n')))
  const world = new World(1, (line) => lines.push(line))
  world.ways.leaseCheckMs = 3_600_000
  // Take snapshots often, so that part of the metadata is in a snapshot and the rest is in later entries.
  world.ways.entriesMax = 7
  const store = new WorldStore(world)
  const done = <Value>(promise: Promise<Value>): Promise<Value> => world.settled('the call completes', promise)
  await world.grow(nodes)
  const client = new TierClient(world)
  await done(client.create(settings))
  await done(client.append(30))
  await world.pass(5000)
  const stop = async (node: WorldNode): Promise<WorldNode> => {
    await done(world.stop(node))
    return node
  }
  return { world, store, client, done, stop }
}

test.each([1, 3])(
  'a backup of one node includes the records in the bucket, and can be repeated (cluster size %i)',
  async (nodes) => {
    const { world, store, client, done, stop } = await tiered(nodes, { compression: 'lz4' })
    await done(client.cluster.trim(client.place, 14))
    await world.pass(2000)
    const node = await stop(world.nodes.at(-1)!)
    expect(firstOnDisk(node)).toBeGreaterThan(40)
    const report = await store.backUp(node)
    expect(JSON.stringify(report).includes("a stopped node's files")).toBe(nodes > 1)
    expect(await store.backUp(node)).toMatchObject({ copied: 0 })
    expect(client.readBackup(node.disk, BACKUP)).toEqual({ first: 14, next: 61 })
    const config = new TopicStore(node.disk, BACKUP).get(TOPIC)
    const log = openPartition({ fs: node.disk, dateMs: () => 0 }, `${BACKUP}/${TOPIC}/0`, config, 0)
    expect(log.producers.lastSequence(producerIdOf('till'))).toBe(59)
  },
)

test('an interrupted backup cannot be adopted, but can be resumed', async () => {
  const { world, store, client, stop } = await tiered(1)
  const node = await stop(world.nodes[0])
  const { get } = store.bucket.counts
  expect(await store.backUp(node, false, () => store.bucket.counts.get > get + 12)).toBe('stopped')
  const options = { dataDir: '/backup', namespace: 'default', node: 1 }
  expect(() => adopt(unlocked(node.disk), options)).toThrow('is not one consistent cut')
  await store.backUp(node)
  expect(client.readBackup(node.disk, BACKUP)).toEqual({ first: 0, next: 61 })
})

test('updating a backup made by an earlier release fetches the missing records from the bucket', async () => {
  const { world, store, client, stop } = await tiered(1)
  const node = await stop(world.nodes[0])
  node.disk.makeDirectory(BACKUP)
  Array.from(backupLog({ fs: node.disk, directory: '/data/node-1', target: BACKUP, verify: true, nowMs: 0 }))
  expect(client.readBackup(node.disk, BACKUP).first).toBeGreaterThan(40)
  await store.backUp(node)
  expect(client.readBackup(node.disk, BACKUP)).toEqual({ first: 0, next: 61 })
})

test("backing up a node without a replica copies the bucket's records, and warns that the rest are missing", async () => {
  const { world, store, client, done, stop } = await tiered(2, { copies: 1 })
  const { holder: leader } = await done(world.nodes[0].node!.parts.reads.partitionStatus(TOPIC, 0))
  const node = await stop(world.nodes[2 - leader])
  expect(await store.backUp(node)).toMatchObject({ warning: expect.stringContaining('the newest records of orders') })
  const next = Math.max(...store.objects().map(({ next = 0 }) => next))
  expect(client.readBackup(node.disk, BACKUP)).toEqual({ first: 0, next })
})

type Scene = Awaited<ReturnType<typeof tiered>> & { node: WorldNode }

const LOSSES: Record<string, (scene: Scene) => unknown> = {
  'an object is missing': ({ store }) => store.bucket.objects.delete(store.objects()[0].key),
  'the prefix is empty': ({ store }) => store.bucket.objects.clear(),
  'the store is down': ({ store }) => Object.assign(store.bucket, { outage: 'transient' }),
  'the raft folder is lost': ({ node }) => node.disk.removeTree('/data/node-1/raft'),
  'a manual trim has left a gap': ({ node }) => trim(node, TOPIC, 59),
}

test.each(Object.keys(LOSSES))(
  'if %s, only a partial backup succeeds, and adopting it prints a warning',
  async (loss) => {
    const scene = await tiered(1)
    const { world, store, client, stop } = scene
    const node = await stop(world.nodes[0])
    await store.backUp(node)
    LOSSES[loss]({ ...scene, node })
    await expect(store.backUp(node)).rejects.toThrow(/s3:\/\/bucket\/shop.*--partial/)
    await expect(store.backUp(node, true)).rejects.toThrow('has an earlier backup')
    expect(client.readBackup(node.disk, BACKUP)).toEqual({ first: 0, next: 61 })

    node.disk.removeTree(BACKUP)
    for (const _ of [1, 2])
      expect(await store.backUp(node, true)).toMatchObject({ warning: expect.stringContaining(STORE_URL) })
    expect(isIncomplete(node.disk, BACKUP)).toBe(true)
    expect(client.readBackup(node.disk, BACKUP).next).toBe(61)
    const warnings: string[] = []
    const options = { dataDir: '/backup', namespace: 'default', node: 1, partial: true }
    adopt(unlocked(node.disk), { ...options, onWarning: (warning) => warnings.push(warning) })
    expect(warnings).toEqual([expect.stringContaining(STORE_URL)])
  },
)

test('wrong credentials make even a partial backup fail', async () => {
  const { world, store, stop } = await tiered(1)
  const node = await stop(world.nodes[0])
  store.bucket.outage = 'credentials'
  await expect(store.backUp(node, true)).rejects.toThrow('AWS_ variables')
})

test("a node's own folder cannot be adopted, even if its raft folder has been removed", async () => {
  const { world, stop } = await tiered(1)
  const { disk } = await stop(world.nodes[0])
  disk.removeTree('/data/node-1/raft')
  expect(() => adopt(unlocked(disk), { dataDir: '/data', namespace: 'node-1', node: 2 })).toThrow('belongs to a node')
})
