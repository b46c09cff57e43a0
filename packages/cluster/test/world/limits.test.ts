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

// What nodes hold and do under load, and while they wait, has a bound.

afterEach(() => void vi.restoreAllMocks())

const MIB = 1024 * 1024
const LARGE = 'x'.repeat(65_000)

/** A host with so many connections to the node. `answers` has the beginning of all that comes back. */
function crowd(world: World, node: WorldNode, count: number) {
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

/** A program with one connection to the node. */
async function programAt(world: World, { id, host }: WorldNode) {
  const nodes = new NodeConnections(world.program().machine, [{ host: addressOf(host), port: CLIENT_PORT }])
  void nodes.askAny((node) => node.nodes()).catch(() => {})
  await world.until('it is connected', () => nodes.isConnected(id))
  return <Result>(call: (node: Remote<NodeCalls>) => Promise<Result>): Promise<Result> => nodes.ask(id, call)
}

test('all who wait for a leader of the metadata have one look for it, and each wish is proposed once when it is there', async () => {
  const { world, ask, requireWell } = await quietCluster(5)
  const [holder, left, , ...others] = world.nodes
  const topics = Array.from({ length: 8 }, (_, index) => `topic-${index}`)
  await ask(holder, ...topics.map((topic) => `REGISTER ${topic}`))
  await world.pass(500)
  // The two copies that are left want new leases, and are no majority of the five nodes.
  for (const node of [holder, ...others]) world.kill(node, false)
  for (const topic of topics) {
    void new Client(world, left).ask(`STATE ${topic}`)
    await world.pass(150)
  }
  await world.pass(5000)
  const [reads, proposals] = [vi.spyOn(RaftVoters.prototype, 'readIndex'), vi.spyOn(RaftVoters.prototype, 'propose')]
  await world.pass(3000)
  // Two nodes look ten times a second.
  expect(reads.mock.calls.length + proposals.mock.calls.length).toBeLessThanOrEqual(2 * 31)
  for (const node of world.nodes) world.start(node)
  await requireWell()
  expect(proposals.mock.calls.length).toBeGreaterThanOrEqual(topics.length)
  expect(proposals.mock.calls.length).toBeLessThan(5 * topics.length)
})

test('records that fill a slow network cost no node its place, and the metadata not its leader', async () => {
  const { world, lines, ask, statusAt, holderOf } = await quietCluster(3, { segmentBytes: MIB })
  const holder = world.nodes[(await statusAt(world.nodes[0])).nodes.findIndex(({ isLeader }) => isLeader)]
  // The leader's heartbeats have the same way as the records of a topic that it holds.
  let topic = 'trips'
  while ((await holderOf(topic)) !== holder) {
    topic += 's'
    await ask(holder, `REGISTER ${topic}`, `PUT ${topic} first`)
  }
  await world.pass(1000)
  const termsOf = () =>
    world.settled('the terms', Promise.all(world.nodes.map(async ({ node }) => (await node!.status()).term)))
  const terms = await termsOf()
  // These take six seconds to each copy.
  const put = (): Promise<unknown> =>
    holder.node!.parts.text.put(topic, Buffer.from(LARGE), new AbortController().signal)
  const stored = Promise.all(Array.from({ length: 5 }, put))
  world.net.bytesPerMs = 50
  lines.length = 0
  for (let second = 0; second < 8; second++) {
    await world.pass(1000)
    expect((await statusAt(holder)).nodes.map(({ state }) => state)).not.toContain('gone')
  }
  await world.settled('all are stored', stored)
  expect(await ask(holder, `PUT ${topic} next`)).toEqual(['OK'])
  expect(await termsOf()).toEqual(terms)
  expect(lines.join('\n')).not.toContain('lease')
})

test('a client beyond the last connection is told so, and gets the place of a host that has vanished', async () => {
  const { world, lines, ask } = await quietCluster(1)
  const [node] = world.nodes
  const { program, sockets } = crowd(world, node, 1000)
  for (const socket of sockets) socket.write(frameOf('STATE trips'))
  await world.pass(100)
  expect(await ask(node, 'PUT trips one')).toEqual([expect.stringMatching(/^ERR RESOURCE_EXHAUSTED/)])
  expect(lines.join('\n')).toContain('further ones are refused')
  program.isOver = true
  world.net.end(program, false)
  await world.pass(90_000)
  expect(await ask(node, 'PUT trips one')).toEqual(['OK'])
})

test('entries are refused where those that wait, of all clients together, have 256 MiB, until these clients hang up', async () => {
  const { world } = await quietCluster(1)
  const [node] = world.nodes
  node.isHanging = true
  // Each client stays within its own limit, and all send the same memory.
  const entries = Buffer.concat(Array.from({ length: 60 }, () => frameOf(`PUT trips ${LARGE}`)))
  const within = crowd(world, node, Math.floor((256 * MIB) / entries.length))
  for (const socket of within.sockets) socket.write(entries)
  await world.pass(100)
  expect(within.answers).toEqual([])
  for (const socket of crowd(world, node, 1).sockets) socket.write(entries)
  await world.pass(100)
  const answer = await world.settled('it is refused', new Client(world, node).ask(`PUT trips ${LARGE}`), 1000)
  expect(answer).toMatch(/^ERR RESOURCE_EXHAUSTED/)
  for (const socket of within.sockets) socket.resetAndDestroy()
  await world.pass(1500)
  const { sockets, answers } = crowd(world, node, 20)
  for (const socket of sockets) socket.write(entries)
  await world.pass(100)
  expect(answers).toEqual([])
})

test('a read near the end of a large segment that takes writes does not begin at its first byte', async () => {
  const { world, ask } = await quietCluster(1, { segmentBytes: 64 * MIB, leaseEntriesMax: 1000 })
  const [node] = world.nodes
  world.rules = undefined
  const count = Math.ceil((INDEX_PART_INTERVAL_BYTES + MIB) / LARGE.length)
  await ask(node, ...Array.from({ length: count }, () => `PUT trips ${LARGE}`))
  // A copy remembers where its last writes have ended.
  world.kill(node, false)
  world.start(node)
  await world.until('it serves', () => node.node !== undefined)
  await ask(node, 'PUT trips next')
  const before = node.program!.bytesRead
  expect(await ask(node, `FETCH trips 1 ${count - 1}`)).toEqual([`OK ${count} ${LARGE}`])
  expect(node.program!.bytesRead - before).toBeLessThan(3 * MIB)
})

test.each([0, 1])(
  'a thousand readers that wait at the end of a topic do not keep its next record out: thread %i',
  async (thread) => {
    const { world, ask, holderOf } = await quietCluster(3, { threads: 2 })
    await world.moveAll('trips/0', thread)
    const holder = await holderOf('trips')
    const askHolder = await programAt(world, holder)
    const endsBeyond = (offset: number | null) => askHolder((node) => node.ends('trips/0', offset))
    const { next } = await world.settled('the ends', endsBeyond(null))
    const followed = Promise.all(Array.from({ length: 1010 }, () => endsBeyond(next)))
    await world.pass(200)
    expect(await ask(holder, 'PUT trips one')).toEqual(['OK'])
    const ends = await world.settled('all have heard of it', followed)
    expect(new Set(ends.map((end) => end.next))).toEqual(new Set([next + 1]))
  },
)

test('an entry that its holder refuses is sent again after pauses that grow', async () => {
  const { world } = await quietCluster(1)
  const [node] = world.nodes
  node.disk.bytesFree = 0
  const submissions = vi.spyOn(Replica.prototype, 'submit')
  const answer = new Client(world, node).ask(`PUT trips ${LARGE}`)
  await world.pass(4000)
  expect(submissions.mock.calls.length).toBeGreaterThan(3)
  expect(submissions.mock.calls.length).toBeLessThan(20)
  node.disk.bytesFree = Number.POSITIVE_INFINITY
  expect(await world.settled('it is answered', answer)).toBe('OK')
})

test('a holder keeps only the last of the repeats of a batch that is not committed yet', async () => {
  const { world, holderOf } = await quietCluster(3)
  const holder = await holderOf('trips')
  const askHolder = await programAt(world, holder)
  holder.slowMs = 2000
  const sender = { producerId: 2 ** 52 + 7, producerEpoch: 0, sequenceFirst: 0, timestampMs: 0 }
  const batch = batchOf([{ value: Buffer.from('one') }], sender)
  let refused = 0
  const append = () => askHolder((node) => node.append('trips/0', { batch, isFirst: true })).catch(() => void refused++)
  const offsets = Promise.all(Array.from({ length: 50 }, append))
  await world.pass(500)
  expect(refused).toBe(48)
  expect((await world.settled('all are answered', offsets)).filter((offset) => offset !== undefined)).toEqual([1, 1])
})

test('the next keeper of the cursors reads their log in large pieces', async () => {
  const { world, ask } = await quietCluster(1, { segmentBytes: MIB })
  const [node] = world.nodes
  await ask(node, ...Array.from({ length: 101 }, (_, index) => `PUT trips ${index}`))
  for (let index = 0; index < 100; index++) await ask(node, 'GET trips')
  world.kill(node, false)
  const reads = vi.spyOn(Replica.prototype, 'read')
  world.start(node)
  await world.until('it serves', () => node.node !== undefined)
  expect(await ask(node, 'GET trips')).toEqual(['OK 100'])
  expect(reads.mock.calls.length).toBeLessThan(10)
})
