import { loadState, segmentBases, verifyLog, writeState } from '@walrus-log/core'
import { expect, onTestFinished, test } from 'vitest'
import { trim as trimTopic } from '../applications/stopped-node.js'
import { append, ConnectedProgram } from '../programs/connected-program.js'
import { settingOf } from '../programs/programs.js'
import { Client } from './clients.js'
import { quietCluster } from './quiet-cluster.js'
import type { WorldNode } from './world.js'

// Tests of trimming a stopped node's files by hand. The partition's first offset still comes from the metadata.

/** Enough to fill several segments, so that a trim removes files. */
const VALUES = Array.from({ length: 30 }, (_, index) => `${index} `.padEnd(2000, 'x'))
/** Keeps periodic checks from ending a lease. */
const NO_CHECKS = { leaseCheckMs: 3_600_000 }

const folderOf = ({ id }: WorldNode): string => `/data/node-${id}/orders/0`
const firstOf = (node: WorldNode): number =>
  Math.max(loadState(node.disk, folderOf(node)).offsetFirst, segmentBases(node.disk.list(folderOf(node)))[0] ?? 0)

const trim = (node: WorldNode, before?: 'end' | number, partition?: number) =>
  trimTopic(node, 'orders', before, partition)

/** The topic `orders` with all `VALUES` on all its replicas. The leader is the first of `replicas`. */
async function filled(nodes: number, copies: number, ways: object = NO_CHECKS) {
  const cluster = await quietCluster(nodes, ways)
  const { world } = cluster
  const done = <Value>(promise: Promise<Value>): Promise<Value> => world.settled('the call completes', promise)
  const program = new ConnectedProgram(settingOf(world, 60_000))
  onTestFinished(() => program.log.kill())
  const topic = await done(program.open('orders', { copies }))
  for (const value of VALUES) await cluster.ask(world.nodes[0], `PUT orders ${value}`)
  await world.pass(1000)
  const status = () => done(world.serving[0].node!.parts.reads.partitionStatus('orders', 0))
  const { holder: leader, copies: ids } = await status()
  const replicas = [leader, ...ids.filter((id) => id !== leader)].map((id) => world.nodes[id - 1])
  const leads = (node: WorldNode) =>
    world.until(`node ${node.id} leads`, async () => {
      if (world.serving.length === 0) return false
      const now = await status()
      return now.holder === node.id && now.next !== null
    })
  return { ...cluster, done, program, topic, status, replicas, leads }
}

/** A topic with two replicas. The trimmed replica is the leader, and the complete replica is down. */
async function trimmedLeader(shorten: (node: WorldNode) => unknown = trim) {
  const scene = await filled(3, 2)
  const { world, replicas, leads, status } = scene
  const [intact, trimmed] = replicas
  for (const node of replicas) world.kill(node, false)
  shorten(trimmed)
  world.start(trimmed)
  await leads(trimmed)
  expect((await status()).copies).toEqual([trimmed.id])
  return { ...scene, intact, trimmed }
}

test.each([
  ['the trim command', trim],
  ['an earlier version', (node: WorldNode) => writeState(node.disk, folderOf(node), { offsetFirst: VALUES.length })],
])('GET waits for the missing entries if %s has trimmed them from the only replica of a lease', async (_, shorten) => {
  const { world, intact, trimmed, ask, lines } = await trimmedLeader(shorten)
  expect(await ask(trimmed, 'PUT orders later')).toEqual(['OK'])
  const got = new Client(world, trimmed).ask('GET orders')
  await world.pass(10_000)
  expect(lines.join('\n')).toContain(`readers of offsets 0 to 29 wait for another one (on nodes ${intact.id})`)
  world.start(intact)
  expect(await world.settled('the request is answered', got)).toBe(`OK ${VALUES[0]}`)
})

test('a reader and a group get all records although a trimmed replica has taken the lease', async () => {
  const { world, intact, program, topic, done, status } = await trimmedLeader()
  expect((await status()).first).toBe(0)
  const consumed = async (): Promise<unknown[]> => {
    const values = []
    for await (const { value } of topic.consumer('billing', { follow: false })) values.push(value)
    return values
  }
  const results = Promise.all([program.read(topic, 0), consumed()])
  await world.pass(10_000)
  world.start(intact)
  expect(await done(results)).toEqual([VALUES, VALUES])
})

test('a timestamp is not resolved to an offset on a trimmed replica', async () => {
  const { world, intact, topic, done } = await trimmedLeader()
  const trimmed = topic.trim({ before: new Date(1) })
  await world.pass(5000)
  world.start(intact)
  expect(await done(trimmed)).toEqual([{ partition: 0, first: 0, next: VALUES.length }])
})

test('a new replica gets all records although the leader was trimmed', async () => {
  const { world, intact, trimmed, topic, done, status, program } = await trimmedLeader()
  const fresh = world.nodes.find((node) => node !== intact && node !== trimmed)!
  await world.pass(10_000)
  expect((await status()).copies).toEqual([trimmed.id])
  world.start(intact)
  await world.until('the node serves', () => intact.node !== undefined)
  await done(program.open('orders', { copies: 3 }))
  await world.pass(3000)
  await done(world.stop(intact))
  await world.until('the new replica leads', async () => (await status()).holder === fresh.id)
  expect(firstOf(fresh)).toBe(0)
  expect(await done(program.read(topic, 0))).toEqual(VALUES)
})

test('lease rotation skips a trimmed replica', async () => {
  const { world, replicas, ask, lines, requireWell } = await filled(3, 3, { leaseEntriesMax: 40, leaseCheckMs: 100 })
  const [leader, trimmed] = replicas
  await world.settled('the node has stopped', world.stop(trimmed))
  trim(trimmed)
  world.start(trimmed)
  await requireWell()
  // A node that has just started may take a lease through a failover.
  await world.pass(2000)
  lines.length = 0
  for (let round = 0; round < 4; round++) {
    await ask(leader, ...Array.from({ length: 40 }, (_, index) => `PUT orders ${round}.${index}`))
    await world.pass(1000)
  }
  const taken = lines.filter((line) => /orders\/0/.test(line))
  expect(taken.length).toBeGreaterThanOrEqual(4)
  expect(taken.filter((line) => line.includes(`node ${trimmed.id}:`))).toEqual([])
})

test('a trimmed replica is refilled once its folder is removed', async () => {
  const { world, replicas, done } = await filled(3, 3)
  const trimmed = replicas[1]
  await done(world.stop(trimmed))
  trim(trimmed)
  world.rules!.harmed.add(trimmed.id)
  trimmed.disk.removeTree(folderOf(trimmed))
  world.start(trimmed)
  const stored = (): number =>
    trimmed.disk.exists(folderOf(trimmed)) ? segmentBases(trimmed.disk.list(folderOf(trimmed))).length : 0
  await world.until('it has the records again', () => stored() > 2)
  expect(firstOf(trimmed)).toBe(0)
})

test.each([1, 3])('records that every replica has lost are trimmed in the metadata (replicas: %i)', async (count) => {
  const { world, replicas, ask, status, topic, done, program } = await filled(count, count)
  for (const node of replicas) world.kill(node, false)
  for (const [index, node] of replicas.entries()) {
    node.disk.bytesFree = 0
    expect(trim(node, 24 - 2 * index)).toEqual([{ partition: 0, first: 24 - 2 * index, next: VALUES.length }])
    expect(node.disk.bytesFree).toBeGreaterThan(0)
    node.disk.bytesFree = Number.POSITIVE_INFINITY
  }
  const first = 24 - 2 * (count - 1)
  for (const node of replicas) world.start(node)
  await world.until(
    'the partition begins later',
    async () => world.serving.length === count && (await status()).first === first,
  )
  expect(await ask(replicas[0], 'GET orders')).toEqual([`OK ${VALUES[first]}`])
  expect((await done(program.read(topic, 0))).slice(first)).toEqual(VALUES.slice(first))
})

test('a cluster-wide trim discards the records that only an absent replica has', async () => {
  const { trimmed, topic, done, ask, world, status } = await trimmedLeader()
  await done(append(topic.producer(), 'later'))
  await done(topic.trim({ before: VALUES.length }))
  expect(await ask(trimmed, 'GET orders')).toEqual(['OK later'])
  await world.until('there are two replicas again', async () => (await status()).copies.length === 2)
})

test("a cluster-wide trim works on a leader that was trimmed by hand, even if the topic's settings resemble those of a journal", async () => {
  const { world, ask } = await quietCluster(3, NO_CHECKS)
  const done = <Value>(call: Value | Promise<Value>): Promise<Value> =>
    world.settled('the call completes', Promise.resolve(call))
  await done(world.at(world.nodes[0]).openTopic('orders', { copies: 2, codec: 'msgpack', segmentEntries: 8 }))
  for (const _ of VALUES) await ask(world.nodes[0], 'PUT orders 1')
  await world.pass(1000)
  const status = () => done(world.serving[0].node!.parts.reads.partitionStatus('orders', 0))
  const [trimmed, intact] = (await status()).copies.map((id) => world.nodes[id - 1])
  for (const node of [trimmed, intact]) world.kill(node, false)
  trim(trimmed)
  world.start(trimmed)
  await world.until('it leads alone', async () => world.serving.length > 1 && (await status()).next !== null)
  await done(world.at(trimmed).openTopic('orders', { retention: { records: 1000 } }))
  const ends = await done(world.at(trimmed).trimAs('orders/0', VALUES.length, 'user'))
  expect(ends).toMatchObject({ first: VALUES.length })
})

test('records that a repair has skipped count as corruption, and are fetched from the other replica', async () => {
  const { world, replicas, ask, leads, status } = await filled(3, 2)
  const [intact, repaired] = replicas
  for (const node of replicas) world.kill(node, false)
  world.rules!.harmed.add(repaired.id)
  const file = repaired.disk.open(`${folderOf(repaired)}/00000000000000000000.log`, 'write')
  file.write(new Uint8Array(8).fill(1), 0, 8, 1000)
  file.sync()
  file.close()
  const directory = `/data/node-${repaired.id}`
  const [{ remaining }] = verifyLog({ fs: repaired.disk, directory, topics: ['orders'], repair: 'skip', nowMs: 1 })
  expect(remaining).toEqual([])
  world.start(repaired)
  await leads(repaired)
  expect(await ask(repaired, 'GET orders')).toEqual([
    expect.stringMatching(/^ERR SEGMENT_CORRUPT.*lacks offsets 0 to 0/),
  ])
  world.start(intact)
  await world.until('there are two replicas again', async () => (await status()).copies.length === 2)
  expect(await ask(repaired, 'GET orders')).toEqual([`OK ${VALUES[0]}`])
})

test('a node that has replicas of only some partitions trims those', async () => {
  const { world } = await quietCluster(4, NO_CHECKS)
  const program = new ConnectedProgram(settingOf(world, 60_000))
  onTestFinished(() => program.log.kill())
  const topic = await world.settled('it is created', program.open('orders', { partitions: 4, copies: 2 }))
  for (const partition of [0, 1, 2, 3])
    await world.settled('it is appended', append(topic.producer({ partition }), 'value'))
  await world.pass(1000)
  for (const node of world.nodes) world.kill(node, false)
  const trimmed = world.nodes.map((node) => trim(node))
  const expected = [0, 0, 1, 1, 2, 2, 3, 3].map((partition) => ({ partition, first: 1, next: 1 }))
  expect(trimmed.flat().toSorted((a, b) => a.partition - b.partition)).toEqual(expected)
  const without = trimmed.findIndex(([{ partition }]) => partition !== 0)
  expect(() => trim(world.nodes[without], 'end', 0)).toThrow('this node has no replica of partition 0 of orders')
})
