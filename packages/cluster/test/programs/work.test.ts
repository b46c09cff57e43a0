import { expect, onTestFinished, test, vi } from 'vitest'
import { checkBatches } from '#cluster/replication/checked-batches.js'
import { Replica } from '#cluster/replication/replica.js'
import { type Batches, ReplicaLog } from '#cluster/replication/storage/replica-log.js'
import { ReplicaReader } from '#cluster/replication/storage/replica-reader.js'
import type { Ways } from '../world/program.js'
import { quietCluster } from '../world/quiet-cluster.js'
import { append, ConnectedProgram } from './connected-program.js'
import { settingOf } from './programs.js'

// Measures the work that clients cause on the nodes, in operation counts, and their latency, in virtual time.

async function withPrograms(ways: Partial<Ways> = {}) {
  const cluster = await quietCluster(3, { leaseEntriesMax: 1_000_000, segmentBytes: 1024 * 1024, ...ways })
  const { world } = cluster
  const setting = settingOf(world, 30_000)
  const programs = [new ConnectedProgram(setting), new ConnectedProgram(setting)]
  const done = <Value>(promise: Promise<Value>): Promise<Value> => world.settled('the call completes', promise)
  for (const { log } of programs) onTestFinished(() => log.kill())
  const topics = await done(Promise.all(programs.map((program) => program.open('jobs'))))
  const place = { topic: 'jobs', createdMs: topics[0].config.createdAt, partition: 0 }
  const producer = topics[0].producer()
  await done(append(producer, 'first'))
  onTestFinished(() => void vi.restoreAllMocks())
  return { ...cluster, programs, topics, place, producer, done }
}

test('two lagging readers split their reads evenly between the followers, and do not use the leader', async () => {
  const { world, programs, place, producer, done, holderOf } = await withPrograms()
  const rounds = 16
  // With a timestamp, each record is a batch of its own.
  const appendAlone = () => producer.appendBatch(['x'.repeat(100)], { timestamp: Date.now() })
  for (let round = 0; round < rounds; round++) await done(Promise.all(Array.from({ length: 32 }, appendAlone)))
  await world.pass(500)
  const end = 1 + rounds * 32
  const read = vi.spyOn(Replica.prototype, 'read')
  async function readAll({ destination }: ConnectedProgram): Promise<void> {
    for (let offset = 1; offset < end;) {
      const bytes = Buffer.from((await destination.read(place, offset, 8 * 216, end))!)
      expect(Number(bytes.readBigUInt64LE(0))).toBe(offset)
      offset += bytes.length / 216
    }
  }
  await done(Promise.all(programs.map(readAll)))
  const leader = await holderOf('jobs')
  const readsOf = (id: number): number =>
    read.mock.contexts.filter((replica) => (replica as Replica).node === id).length
  expect(world.nodes.map(({ id }) => readsOf(id))).toEqual(world.nodes.map((node) => (node === leader ? 0 : 64)))
})

test('records that are corrupted in transit to a reader are fetched again', async () => {
  const { world, programs, place, producer, done } = await withPrograms()
  await done(append(producer, 'next'))
  await world.pass(500)
  const { read } = Replica.prototype
  const damaging = function (this: Replica, ...given: Parameters<typeof read>) {
    const batches = read.apply(this, given) as Batches
    const bytes = Buffer.from(batches.bytes)
    bytes[bytes.length - 9] ^= 1
    return { ...batches, bytes }
  }
  // Corrupt a follower's reply, and then the leader's.
  const reads = vi.spyOn(Replica.prototype, 'read').mockImplementationOnce(damaging).mockImplementationOnce(damaging)
  const bytes = await done(programs[1].destination.read(place, 1, 4096, 1000))
  expect(checkBatches(bytes!, 1)).toBeDefined()
  expect(reads.mock.calls.slice(0, 3).map(([from]) => from)).toEqual([1, 1, 1])
})

test.each([0, 1])(
  'concurrent batches are written together, and replicated without a disk read (replicas on thread %i)',
  async (thread) => {
    const { world, programs, topics, producer, done } = await withPrograms({ threads: 2 })
    await world.moveAll('jobs/0', thread)
    const fenced = topics[0].producer({ producerId: 'name' })
    await world.pass(500)
    topics[1].producer({ producerId: 'name' })
    await world.pass(500)
    const [writes, reads] = [vi.spyOn(ReplicaLog.prototype, 'writeTogether'), vi.spyOn(ReplicaReader.prototype, 'read')]
    // Large enough that each stage frees the batch's memory explicitly.
    const value = 'y'.repeat(14_000)
    const appends = [producer, producer, producer, fenced, producer, producer].map((one) => append(one, value))
    expect(await done(Promise.all(appends))).toMatchObject([3, 4, 5, { code: 'PRODUCER_FENCED' }, 6, 7])
    await world.pass(500)
    expect([writes.mock.calls.length, reads.mock.calls.length]).toEqual([1, 0])
    expect((await done(programs[1].read(topics[1], 0))).slice(3)).toEqual(Array(5).fill(value))
  },
)

test('a batch that is refused at once does not delay the next append on its connection', async () => {
  const { world, programs, done } = await withPrograms()
  // Try every alignment by varying the topic name's length. An aligned batch is used directly from the socket's buffer.
  for (let length = 1; length <= 8; length++) {
    const topic = await done(programs[0].open('t'.repeat(length)))
    const fenced = topic.producer({ producerId: 'name' })
    await done(append(fenced, 'first'))
    const successor = topic.producer({ producerId: 'name' })
    await world.pass(500)
    expect(await done(append(fenced, 'y'.repeat(14_000)))).toMatchObject({ code: 'PRODUCER_FENCED' })
    const sinceMs = world.clock.nowMs()
    expect(await done(append(successor, 'next'))).toBeTypeOf('number')
    expect(world.clock.nowMs() - sinceMs).toBeLessThan(500)
  }
})

test('a client waits less than a second when the partition leader is killed, even if that node is also the Raft leader', async () => {
  const { world, producer, done, holderOf, statusAt, requireWell } = await withPrograms()
  let leaders = 0
  const waitsMs: number[] = []
  for (let kill = 0; kill < 20; kill++) {
    const leader = await holderOf('jobs')
    if ((await statusAt(leader)).nodes[leader.id - 1].isLeader) leaders++
    world.kill(leader, false)
    const killedMs = world.clock.nowMs()
    expect(await done(append(producer, 'next'))).toBe(kill + 1)
    waitsMs.push(world.clock.nowMs() - killedMs)
    world.start(leader)
    await world.until('the node serves again', () => world.serving.length === 3)
    await requireWell()
    await world.pass(2000)
  }
  expect(leaders).toBeGreaterThan(0)
  // About one failover in a hundred takes one more heartbeat.
  const [longestMs, nextMs] = waitsMs.sort((left, right) => right - left)
  expect(longestMs).toBeLessThan(1000)
  expect(nextMs).toBeLessThan(750)
})

test('a spare follower syncs rarely but keeps up, and commits switch to it quickly when the other follower hangs', async () => {
  const { world, producer, done, holderOf } = await withPrograms({ syncMsMax: 0.1 })
  const leader = await holderOf('jobs')
  const [quick, slow] = world.nodes.filter((node) => node !== leader)
  world.net.delayMsMax = 0.05
  slow.slowMs = 1
  await world.pass(500)
  const turns = vi.spyOn(Replica.prototype, 'turn')
  const appendMs = async (): Promise<number> => {
    const sinceMs = world.clock.nowMs()
    await done(append(producer, 'next'))
    return world.clock.nowMs() - sinceMs
  }
  await appendMs()
  await world.pass(50)
  const logOf = ({ id }: typeof quick): ReplicaLog =>
    (turns.mock.contexts as Replica[]).findLast(({ node, log }) => node === id && log.next === 2)!.log
  const logs = [quick, slow].map(logOf)
  const before = logs.map(({ counted }) => counted.syncs)
  const sinceMs = world.clock.nowMs()
  for (let count = 0; count < 200; count++) await appendMs()
  const [often, rarely] = logs.map(({ counted }, index) => counted.syncs - before[index])
  expect(often).toBe(200)
  expect(rarely).toBeLessThanOrEqual(1 + (world.clock.nowMs() - sinceMs) / 10)
  expect(rarely).toBeLessThan(20)
  quick.isHanging = true
  expect(await appendMs()).toBeLessThan(14)
  expect(logs[1].synced).toBe(203)
  // Commits now depend on the slow follower, so it receives records at once.
  for (let count = 0; count < 5; count++) expect(await appendMs()).toBeLessThan(2)
})
