import { INDEX_PART_INTERVAL_BYTES, type Remote } from '@walrus-log/core'
import { afterEach, expect, test, vi } from 'vitest'
import { NodeConnections } from '#cluster/client/node-connections.js'
import type { NodeCalls } from '#cluster/net/calls/node-calls.js'
import { frameOf } from '#cluster/net/wire/frame-reader.js'
import { RaftVoters } from '#cluster/node/membership/raft-voters.js'
import { Replica } from '#cluster/replication/replica.js'
import { batchOf } from '#cluster/replication/values.js'
import { Client } from './clients.js'
import { quietCluster } from './quiet-cluster.js'
import { addressOf, CLIENT_PORT, type World, type WorldNode } from './world.js'

// Tests that a node's memory and work stay bounded under load and while it waits.

afterEach(() => void vi.restoreAllMocks())

const MIB = 1024 * 1024
const LARGE = 'x'.repeat(65_000)

/** Opens `count` connections from one host to the node. `answers` collects the start of each received chunk. */
function connectMany(world: World, node: WorldNode, count: number) {
  const program = world.program()
  const answers: string[] = []
  const sockets = Array.from({ length: count }, () =>
    program.machine.net
      .connect({ host: addressOf(node.host), port: CLIENT_PORT })
      .on('error', () => {})
      .on('data', (chunk: Buffer) => answers.push(chunk.toString('utf8', 4, 100))),
  )
  return { program, sockets, answers }
}

/** A client with one connection to the node. */
async function programAt(world: World, { id, host }: WorldNode) {
  const nodes = new NodeConnections(world.program().machine, [{ host: addressOf(host), port: CLIENT_PORT }])
  void nodes.askAny((node) => node.nodes()).catch(() => {})
  await world.until('it is connected', () => nodes.isConnected(id))
  return <Result>(call: (node: Remote<NodeCalls>) => Promise<Result>): Promise<Result> => nodes.ask(id, call)
}

test('requests that wait for a Raft leader share one poll, and each change is proposed once after the election', async () => {
  const { world, ask, requireWell } = await quietCluster(5)
  const [leader, left, , ...others] = world.nodes
  const topics = Array.from({ length: 8 }, (_, index) => `topic-${index}`)
  await ask(leader, ...topics.map((topic) => `REGISTER ${topic}`))
  await world.pass(500)
  // The two remaining replicas need new leases, but are not a majority of the five nodes.
  for (const node of [leader, ...others]) world.kill(node, false)
  for (const topic of topics) {
    void new Client(world, left).ask(`STATE ${topic}`)
    await world.pass(150)
  }
  await world.pass(5000)
  const [reads, proposals] = [vi.spyOn(RaftVoters.prototype, 'readIndex'), vi.spyOn(RaftVoters.prototype, 'propose')]
  await world.pass(3000)
  // Two nodes poll ten times a second.
  expect(reads.mock.calls.length + proposals.mock.calls.length).toBeLessThanOrEqual(2 * 31)
  for (const node of world.nodes) world.start(node)
  await requireWell()
  expect(proposals.mock.calls.length).toBeGreaterThanOrEqual(topics.length)
  expect(proposals.mock.calls.length).toBeLessThan(5 * topics.length)
})

test('a node is not declared gone, and no Raft election starts, when records saturate a slow network', async () => {
  const { world, lines, ask, statusAt, holderOf } = await quietCluster(3, { segmentBytes: MIB })
  const leader = world.nodes[(await statusAt(world.nodes[0])).nodes.findIndex(({ isLeader }) => isLeader)]
  // Find a topic whose leader is also the Raft leader, so that heartbeats and records share a link.
  let topic = 'trips'
  while ((await holderOf(topic)) !== leader) {
    topic += 's'
    await ask(leader, `REGISTER ${topic}`, `PUT ${topic} first`)
  }
  await world.pass(1000)
  const termsOf = () =>
    world.settled('the terms', Promise.all(world.nodes.map(async ({ node }) => (await node!.status()).term)))
  const terms = await termsOf()
  // These records take six seconds to reach each follower.
  const put = (): Promise<unknown> =>
    leader.node!.parts.text.put(topic, Buffer.from(LARGE), new AbortController().signal)
  const stored = Promise.all(Array.from({ length: 5 }, put))
  world.net.bytesPerMs = 50
  lines.length = 0
  for (let second = 0; second < 8; second++) {
    await world.pass(1000)
    expect((await statusAt(leader)).nodes.map(({ state }) => state)).not.toContain('gone')
  }
  await world.settled('all are stored', stored)
  expect(await ask(leader, `PUT ${topic} next`)).toEqual(['OK'])
  expect(await termsOf()).toEqual(terms)
  expect(lines.join('\n')).not.toContain('lease')
})

test("a client over the connection limit is refused, and is admitted once a dead host's connections expire", async () => {
  const { world, lines, ask } = await quietCluster(1)
  const [node] = world.nodes
  const { program, sockets } = connectMany(world, node, 1000)
  for (const socket of sockets) socket.write(frameOf('STATE trips'))
  await world.pass(100)
  // Another host takes the reserve.
  for (const socket of connectMany(world, node, 100).sockets) socket.write(frameOf('STATE trips'))
  await world.pass(100)
  expect(await ask(node, 'PUT trips one')).toEqual([expect.stringMatching(/^ERR RESOURCE_EXHAUSTED/)])
  expect(lines.join('\n')).toContain('further ones are refused')
  program.isOver = true
  world.net.end(program, false)
  await world.pass(90_000)
  expect(await ask(node, 'PUT trips one')).toEqual(['OK'])
})

test('entries are refused once all clients together have 256 MiB in flight, until those clients disconnect', async () => {
  const { world } = await quietCluster(1)
  const [node] = world.nodes
  node.isHanging = true
  // Each client stays within its own limit, and all send the same buffer.
  const entries = Buffer.concat(Array.from({ length: 60 }, () => frameOf(`PUT trips ${LARGE}`)))
  const within = connectMany(world, node, Math.floor((256 * MIB) / entries.length))
  for (const socket of within.sockets) socket.write(entries)
  await world.pass(100)
  expect(within.answers).toEqual([])
  for (const socket of connectMany(world, node, 1).sockets) socket.write(entries)
  await world.pass(100)
  const answer = await world.settled('the request is refused', new Client(world, node).ask(`PUT trips ${LARGE}`), 1000)
  expect(answer).toMatch(/^ERR RESOURCE_EXHAUSTED/)
  for (const socket of within.sockets) socket.resetAndDestroy()
  await world.pass(1500)
  const { sockets, answers } = connectMany(world, node, 20)
  for (const socket of sockets) socket.write(entries)
  await world.pass(100)
  expect(answers).toEqual([])
})

test('a read near the end of a large open segment does not scan from its first byte', async () => {
  const { world, ask } = await quietCluster(1, { segmentBytes: 64 * MIB, leaseEntriesMax: 1000 })
  const [node] = world.nodes
  world.rules = undefined
  const count = Math.ceil((INDEX_PART_INTERVAL_BYTES + MIB) / LARGE.length)
  await ask(node, ...Array.from({ length: count }, () => `PUT trips ${LARGE}`))
  // Restart the node, because a replica caches the positions of its last writes.
  world.kill(node, false)
  world.start(node)
  await world.until('the node serves', () => node.node !== undefined)
  await ask(node, 'PUT trips next')
  const before = node.program!.bytesRead
  expect(await ask(node, `FETCH trips 1 ${count - 1}`)).toEqual([`OK ${count} ${LARGE}`])
  expect(node.program!.bytesRead - before).toBeLessThan(3 * MIB)
})

test.each([0, 1])(
  'a thousand readers waiting at the end of a topic do not block the next append (replicas on thread %i)',
  async (thread) => {
    const { world, ask, holderOf } = await quietCluster(3, { threads: 2 })
    await world.moveAll('trips/0', thread)
    const leader = await holderOf('trips')
    const askLeader = await programAt(world, leader)
    const endsBeyond = (offset: number | null) => askLeader((node) => node.ends('trips/0', offset))
    const { next } = await world.settled('the ends', endsBeyond(null))
    const followed = Promise.all(Array.from({ length: 1010 }, () => endsBeyond(next)))
    await world.pass(200)
    expect(await ask(leader, 'PUT trips one')).toEqual(['OK'])
    const ends = await world.settled('all readers are notified', followed)
    expect(new Set(ends.map((end) => end.next))).toEqual(new Set([next + 1]))
  },
)

test('an entry that the leader refuses is retried with increasing backoff', async () => {
  const { world } = await quietCluster(1)
  const [node] = world.nodes
  node.disk.bytesFree = 0
  const submissions = vi.spyOn(Replica.prototype, 'submit')
  const answer = new Client(world, node).ask(`PUT trips ${LARGE}`)
  await world.pass(4000)
  expect(submissions.mock.calls.length).toBeGreaterThan(3)
  expect(submissions.mock.calls.length).toBeLessThan(20)
  node.disk.bytesFree = Number.POSITIVE_INFINITY
  expect(await world.settled('the request is answered', answer)).toBe('OK')
})

test('a leader keeps only the latest retry of an uncommitted batch', async () => {
  const { world, holderOf } = await quietCluster(3)
  const leader = await holderOf('trips')
  const askLeader = await programAt(world, leader)
  leader.slowMs = 2000
  const sender = { producerId: 2 ** 52 + 7, producerEpoch: 0, sequenceFirst: 0, timestampMs: 0 }
  const batch = batchOf([{ value: Buffer.from('one') }], sender)
  let refused = 0
  const append = () => askLeader((node) => node.append('trips/0', { batch, isFirst: true })).catch(() => void refused++)
  const offsets = Promise.all(Array.from({ length: 50 }, append))
  await world.pass(500)
  expect(refused).toBe(48)
  expect((await world.settled('all are answered', offsets)).filter((offset) => offset !== undefined)).toEqual([1, 1])
})

test('a new coordinator reads the cursor log in large chunks', async () => {
  const { world, ask } = await quietCluster(1, { segmentBytes: MIB })
  const [node] = world.nodes
  await ask(node, ...Array.from({ length: 101 }, (_, index) => `PUT trips ${index}`))
  for (let index = 0; index < 100; index++) await ask(node, 'GET trips')
  world.kill(node, false)
  const reads = vi.spyOn(Replica.prototype, 'read')
  world.start(node)
  await world.until('the node serves', () => node.node !== undefined)
  expect(await ask(node, 'GET trips')).toEqual(['OK 100'])
  expect(reads.mock.calls.length).toBeLessThan(10)
})
