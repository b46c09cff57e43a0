import { promises as files } from 'node:fs'
import type { ProducedBatch } from '@walrus-log/actors/internal/log/forward/protocol/destination.js'
import { TopicStore } from '@walrus-log/core'
import { expect, onTestFinished, test, vi } from 'vitest'
import { pause } from '#cluster/machine.js'
import { Links } from '#cluster/net/links.js'
import { DataThreads } from '#cluster/node/threads/data-threads.js'
import { Replica } from '#cluster/replication/replica.js'
import { ReplicaLog } from '#cluster/replication/storage/replica-log.js'
import { batchOf } from '#cluster/replication/values.js'
import { append, ConnectedProgram } from '../programs/connected-program.js'
import { Programs, settingOf } from '../programs/programs.js'
import { EVENTS } from './events.js'
import type { Ways } from './program.js'
import { quietCluster } from './quiet-cluster.js'
import { addressOf, type WorldNode } from './world.js'
import { WorldStory } from './world-story.js'

// Tests of a node's extra data threads: replica moves, ports and thread failures.

const JOBS = 'jobs/0'

/** Starts nodes with up to three threads each, and a client that appends to `jobs`. */
async function scene(size = 3, ways: Partial<Ways> = {}, partitions = 1) {
  const cluster = await quietCluster(size, { threads: 3, leaseEntriesMax: 1_000_000, ...ways })
  const { world, statusAt, lines } = cluster
  const client = new ConnectedProgram(settingOf(world, 30_000))
  onTestFinished(() => client.log.kill())
  onTestFinished(() => void vi.restoreAllMocks())
  const done = <Value>(promise: Promise<Value>): Promise<Value> => world.settled('the call completes', promise)
  const topic = await done(client.open('jobs', { partitions }))
  const producer = topic.producer({ partition: 0 })
  const values: string[] = []
  const outcomes: Promise<number | Error>[] = []
  const add = (): Promise<number | Error> => {
    values.push(`value ${values.length}`)
    outcomes.push(append(producer, values.at(-1)!))
    return outcomes.at(-1)!
  }
  /** Appends without waiting for the answers. */
  const keepAdding = async (ms: number, stepMs = 20): Promise<void> => {
    for (let passedMs = 0; passedMs < ms; passedMs += stepMs) {
      void add()
      await world.pass(stepMs)
    }
  }
  const requireAllStored = async (): Promise<void> => {
    expect(await done(Promise.all(outcomes))).toEqual(values.map((_, offset) => offset))
    expect(await done(client.read(topic, 0))).toEqual(values)
  }
  const leaseOf = async (at = world.serving[0]) =>
    (await statusAt(at)).topics.find(({ name }) => name === 'jobs')!.partitions[0]
  const threadOf = async (node: WorldNode): Promise<number | undefined> =>
    (await statusAt(node)).nodes[node.id - 1].threads!.find(({ partitions }) => partitions.includes(JOBS))?.thread
  /** Moves every replica to thread 1, and checks that the client appends at the leader's thread port. */
  const spread = async (): Promise<WorldNode> => {
    await world.moveAll(JOBS, 1)
    await keepAdding(300)
    await done(add())
    expect(world.net.atThreadPorts.fromClients).toBeGreaterThan(0)
    return cluster.holderOf('jobs')
  }
  const linesWith = (text: string): string[] => lines.filter((line) => line.includes(text))
  await done(add())
  await world.pass(1000)
  return { ...cluster, client, topic, done, add, keepAdding, requireAllStored, leaseOf, threadOf, spread, linesWith }
}

test.each([1, 3])(
  'a leader that moves to another thread under load stays the leader, and delays appends only briefly (cluster size %i)',
  async (size) => {
    const { world, add, done, keepAdding, requireAllStored, leaseOf, threadOf, holderOf } = await scene(size)
    const leader = await holderOf('jobs')
    for (const thread of [1, 2, 0]) {
      const before = await leaseOf()
      await keepAdding(40, 2)
      let isOver = false
      const moved = world.moveReplica(leader, JOBS, thread).finally(() => {
        isOver = true
      })
      while (!isOver) await keepAdding(2, 2)
      const movedMs = world.clock.nowMs()
      await done(add())
      expect(world.clock.nowMs() - movedMs).toBeLessThan(200)
      expect([await moved, await threadOf(leader)]).toEqual([true, thread])
      expect(await leaseOf()).toMatchObject({ holder: leader.id, lease: before.lease + 1, copies: before.copies })
    }
    await requireAllStored()
  },
)

test('a move is cancelled if the records in flight cannot reach a majority', async () => {
  const { world, add, done, requireAllStored, holderOf, threadOf } = await scene()
  const leader = await holderOf('jobs')
  for (const node of world.nodes) node.slowMs = node === leader ? 0 : 2500
  void add()
  await world.pass(50)
  expect(await done(world.moveReplica(leader, JOBS, 1))).toBe(false)
  for (const node of world.nodes) node.slowMs = 0
  void add()
  await requireAllStored()
  expect(await threadOf(leader)).toBe(0)
})

test('a large open segment is rolled before a move', async () => {
  const { world, topic, done } = await scene(1, { segmentBytes: 64 * 1024 * 1024 })
  const [node] = world.nodes
  const producer = topic.producer()
  for (let count = 0; count < 5; count++) await done(append(producer, 'x'.repeat(100_000)))
  const open = vi.spyOn(ReplicaLog.prototype, 'open')
  await world.moveAll(JOBS, 1)
  expect((open.mock.contexts[0] as ReplicaLog).openPlace(6).baseOffset).toBe(6)
  expect(node.disk.list('/data/node-1/jobs/0').filter((name) => name.endsWith('.log'))).toHaveLength(2)
})

test("nodes and clients use the threads' ports, and appends through them appear in the metrics", async () => {
  const { world, add, done, spread, requireAllStored } = await scene()
  const leader = await spread()
  // Simulated time does not wait for a real disk.
  vi.spyOn(files, 'statfs').mockRejectedValue(new Error('there is no such folder'))
  const valuesOf = async (name: string) =>
    (await done(leader.node!.measure())).find((metric) => metric.name === name)!.values
  await world.pass(1000)
  const before = { ...world.net.atThreadPorts, acks: (await valuesOf('walrus_log_acks_total'))[0].value }
  for (let count = 0; count < 10; count++) await done(add())
  expect(world.net.atThreadPorts.fromClients - before.fromClients).toBeGreaterThanOrEqual(10)
  expect(world.net.atThreadPorts.fromNodes - before.fromNodes).toBeGreaterThanOrEqual(20)
  await world.pass(1000)
  expect((await valuesOf('walrus_log_acks_total'))[0].value - before.acks).toBe(10)
  expect(await valuesOf('walrus_data_thread_partitions')).toContainEqual({ labels: { thread: 1 }, value: 1 })
  await requireAllStored()
})

test("a follower can read from a leader that runs in a data thread, while replication uses that thread's port", async () => {
  const { world, done, keepAdding, holderOf } = await scene()
  const leader = await holderOf('jobs')
  await world.until('it moves', () => done(world.moveReplica(leader, JOBS, 1)))
  await keepAdding(1000, 100)
  const follower = world.nodes.find((node) => node !== leader)!
  expect(await done(follower.node!.parts.reads.at(leader.id).read(JOBS, 0))).toMatchObject({ first: 0 })
})

test('a quiet node starts no thread, and a busy one spreads its replicas', async () => {
  const { world, topic, done, statusAt } = await scene(1, {}, 3)
  const [node] = world.nodes
  const producers = [0, 1, 2].map((partition) => topic.producer({ partition }))
  const work = async (): Promise<void> => {
    for (const endMs = world.clock.nowMs() + 3000; world.clock.nowMs() < endMs;)
      await done(Promise.all(producers.map((producer) => append(producer, 'x'))))
  }
  await work()
  expect(node.program!.threads).toEqual([])
  node.program!.loads[0] = 0.9
  node.program!.idleCores = 2
  await work()
  const { threads } = (await statusAt(node)).nodes[0]
  expect(threads!.map(({ thread }) => thread)).toEqual([0, 1, 2])
  expect(threads![0]).toMatchObject({ load: 0.9, partitions: expect.arrayContaining(['__cursors/0']) })
  expect(await done(world.moveReplica(node, '__cursors/0', 1))).toBe(false)
})

test.each(['refuses', 'drops'] as const)(
  "no replica moves to a thread if a firewall %s connections to that thread's port",
  async (way) => {
    const { world, done, linesWith } = await scene()
    const [node] = world.nodes
    world.net.closedThreadPorts.set(node.host, way)
    for (const thread of [1, 2]) expect(await done(world.moveReplica(node, JOBS, thread))).toBe(false)
    expect(linesWith('no other node has connected')).toHaveLength(1)
    world.net.closedThreadPorts.clear()
    await world.until('it moves', () => done(world.moveReplica(node, JOBS, 1)), 120_000)
  },
)

test.each(['refuses', 'drops'] as const)(
  'the main ports take over when a firewall %s connections to thread ports',
  async (way) => {
    const { world, keepAdding, spread, requireAllStored } = await scene()
    await spread()
    for (const { host } of world.nodes) world.net.closedThreadPorts.set(host, way)
    if (way === 'refuses') for (const { host } of world.nodes) world.net.reset(host)
    await keepAdding(2000, 100)
    await requireAllStored()
    expect(world.net.atThreadPorts.stopped).toBeGreaterThan(0)
  },
)

test('with an advertised address, clients are not routed to ephemeral thread ports', async () => {
  const { world, keepAdding, requireAllStored } = await scene(1)
  const [node] = world.nodes
  node.flags = { clientAdvertise: { host: addressOf(node.host), port: 8080 } }
  world.kill(node, false)
  world.start(node)
  await world.until('the node serves', () => node.node !== undefined)
  await world.moveAll(JOBS, 1)
  await keepAdding(1000, 100)
  await requireAllStored()
  expect(world.net.atThreadPorts.fromClients).toBe(0)
})

test.each([1, 3])(
  'no records are lost when a thread dies, and thread 0 takes over its replicas (cluster size %i)',
  async (size) => {
    const { world, keepAdding, spread, requireAllStored, threadOf, linesWith } = await scene(size, { entriesMax: 10 })
    const leader = await spread()
    const walFiles = (): string[] =>
      leader.disk.list(`/data/node-${leader.id}/.wal`).filter((name) => name.startsWith('1-'))
    await keepAdding(20, 2)
    expect(walFiles()).not.toEqual([])
    leader.program!.killThread(leader.program!.threads[0])
    await keepAdding(1000, 100)
    await requireAllStored()
    expect([await threadOf(leader), walFiles(), linesWith('thread 1 has failed').length]).toEqual([0, [], 1])
    await world.until('it is ready', () => leader.node!.obstacle === undefined)
  },
)

test('a leader that is idle when its thread dies does not resume the same lease', async () => {
  const { world, add, leaseOf, requireAllStored, holderOf } = await scene()
  await world.moveAll(JOBS, 1)
  const [leader, before] = [await holderOf('jobs'), await leaseOf()]
  leader.program!.killThread(leader.program!.threads[0])
  await world.pass(2000)
  void add()
  await requireAllStored()
  expect((await leaseOf()).lease).toBeGreaterThan(before.lease)
})

test('a waiting reader gets no error when the thread that serves it dies', async () => {
  const { world, client, topic, add, done, spread } = await scene()
  const leader = await spread()
  const place = { topic: 'jobs', createdMs: topic.config.createdAt, partition: 0 }
  const { next } = await done(client.destination.ends(place))
  const followed = client.destination.ends(place, next)
  await world.pass(100)
  leader.program!.killThread(leader.program!.threads[0])
  await done(add())
  expect((await done(followed)).next).toBeGreaterThanOrEqual(next)
})

test('other nodes take over the leases of a hung thread, which is then terminated', async () => {
  const { world, add, done, spread, requireAllStored, threadOf, requireWell } = await scene()
  const leader = await spread()
  world.hangThread(leader.program!.threads[0])
  const hungMs = world.clock.nowMs()
  await done(add())
  expect(world.clock.nowMs() - hungMs).toBeLessThan(8000)
  await requireWell()
  expect([await threadOf(leader), leader.program!.threads]).toEqual([0, []])
  await requireAllStored()
})

test('a data thread stops replicating without heartbeats from its main thread', async () => {
  const { world, add, spread } = await scene()
  await spread()
  vi.spyOn(DataThreads.prototype, 'tick').mockReturnValue()
  await world.pass(3500)
  const sends = vi.spyOn(Links.prototype, 'send')
  void add()
  await world.pass(1000)
  expect(sends.mock.calls.filter(([, message]) => message.to === 'copy' && message.partition === JOBS)).toEqual([])
})

test("a backup's write hold also delays appends at a thread's port", async () => {
  const { world, add, done, spread } = await scene()
  const leader = await spread()
  await done(world.at(leader).holdWrites(1, 2000))
  const heldMs = world.clock.nowMs()
  await done(add())
  expect(world.clock.nowMs() - heldMs).toBeGreaterThan(1900)
})

test("without a majority, a thread's port refuses appends before they are written", async () => {
  const { world, client, topic, spread } = await scene()
  const leader = await spread()
  for (const node of world.nodes) if (node !== leader) world.kill(node, false)
  await world.pass(8000)
  const [submissions, before] = [vi.spyOn(Replica.prototype, 'submit'), world.net.atThreadPorts.fromClients]
  const place = { topic: 'jobs', createdMs: topic.config.createdAt, partition: 0 }
  const batch = batchOf([{ value: Buffer.from('late') }], {
    producerId: 2 ** 52 + 7,
    producerEpoch: 0,
    sequenceFirst: 0,
    timestampMs: 0,
  })
  const appended = client.destination.append(place, { batch, isFirst: true } as ProducedBatch)
  const answer = Promise.race([appended.catch((error: Error) => error.message), pause(client.program.machine, 3000)])
  expect(await world.settled('the request is refused', answer)).toContain('not a majority')
  expect(world.net.atThreadPorts.fromClients).toBeGreaterThan(before)
  expect(submissions).not.toHaveBeenCalled()
})

test('deleting a topic removes its files even if its replica runs in a data thread', async () => {
  const { world, client, add, done, spread } = await scene()
  await spread()
  await done(client.destination.deleteTopic('jobs'))
  expect(await done(add())).toMatchObject({ code: 'UNKNOWN_TOPIC' })
  await world.until('the files are gone', () =>
    world.nodes.every(({ id, disk }) => !disk.exists(`/data/node-${id}/jobs`)),
  )
})

test('a clean stop closes the write-ahead logs of all threads', async () => {
  const { world, done, spread } = await scene(1, { entriesMax: 10 })
  const node = await spread()
  const walFiles = (): string[] => (node.disk.exists('/data/node-1/.wal') ? node.disk.list('/data/node-1/.wal') : [])
  expect(walFiles().map((name) => name[0])).toContain('1')
  await done(world.stop(node))
  expect(walFiles()).toEqual([])
})

test('the seeded stories cover replica moves, thread ports and thread failures', async () => {
  const wanted = new Set(['replica-moved', 'thread killed', 'thread hung', 'thread-failed'])
  for (const way of ['fromNodes', 'fromClients', 'stopped']) wanted.add(`thread ports: ${way}`)
  for (let seed = 1; wanted.size > 0 && seed <= 40; seed++) {
    const story = new WorldStory(seed)
    story.world.ways.threads = 3
    story.events = EVENTS.filter(([name]) => name.includes('thread'))
    await story.run((world) => new Programs(world))
    for (const [what, count] of story.counts) if (count > 0) wanted.delete(what)
  }
  expect([...wanted]).toEqual([])
})

test("only thread 0 writes a topic's settings, because threads would race to replace the file", async () => {
  const { world, topic, done, add, spread } = await scene(1)
  const node = await spread()
  const follow = vi.spyOn(TopicStore.prototype, 'follow')
  const resume = world.hangThread(node.program!.threads[0])
  const altered = topic.alter({ segmentEntries: 777 })
  await world.pass(500)
  expect(follow).toHaveLastReturnedWith(expect.objectContaining({ segmentEntries: 777 }))
  follow.mockClear()
  resume()
  await done(altered)
  await done(add())
  expect(follow).not.toHaveBeenCalled()
})
