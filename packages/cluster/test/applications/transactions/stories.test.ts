import { CURSOR_TOPIC, STAGING_TOPIC, systemErrorCode, TRANSACTION_BATCHES_MAX, WalrusError } from '@walrus-log/core'
import { afterEach, expect, test, vi } from 'vitest'
import { NodeTransactionPort } from '#cluster/node/api/transactions.js'
import { start } from '../../world/events.js'
import { World, type WorldNode } from '../../world/world.js'
import { adoptBackup, Backups } from '../backups.js'
import { withProcesses } from '../simulated-process.js'
import { requireImported, requireOutageContained, strandRecord } from './limit-rules.js'
import { Pipeline, type TopicName } from './pipeline.js'
import {
  readBooks,
  recordsIn,
  requireExactBackup,
  requireIndependent,
  requireRules,
  requireSameOutcome,
  requireStagingTrimmed,
} from './transaction-rules.js'

const HOUR_MS = 3_600_000

afterEach(() => void vi.restoreAllMocks())

/** Starts a cluster with a stage that has handled a first input. The coordinator cannot append to the topics in `blocked`. */
async function begin(nodes: number, timeoutMs = 8000) {
  const blocked = new Set<string>()
  const { openWriter } = NodeTransactionPort.prototype
  vi.spyOn(NodeTransactionPort.prototype, 'openWriter').mockImplementation(async function (
    this: NodeTransactionPort,
    target,
  ) {
    const { sequenceFirst, append } = await openWriter.call(this, target)
    const refuse = () => Promise.reject(new WalrusError('ASK_TIMEOUT', `${target.topic} is unavailable`))
    return { sequenceFirst, append: (...args) => (blocked.has(target.topic) ? refuse() : append(...args)) }
  })
  const said: string[] = []
  const world = new World(1, (line) => said.push(line))
  world.ways.leaseEntriesMax = 1000
  await world.grow(nodes)
  await world.pass(2000)
  const pipeline = new Pipeline(world, {
    timeoutMs,
    partitions: 1,
    clients: 0,
    pauseMsMax: 0,
    failingShare: 0,
    stage: {},
  })
  const stage = pipeline.start(0)
  /** Resolves to the code of the transaction's error, if any. */
  const send = (...names: TopicName[]) =>
    pipeline.inspect('a transaction', (walrus, process) => pipeline.send(process, walrus, names))
  await send('inputs', 'audit')
  await requireRules(pipeline, true)
  return { world, pipeline, stage, blocked, send, said }
}

/** Removes the nodes' replicas of the topic, and starts all nodes. */
async function loseReplicas(world: World, nodes: WorldNode[], topic: string): Promise<void> {
  for (const node of nodes) {
    world.kill(node, false)
    const { disk, id } = node
    disk.calmly(() => {
      disk.removeTree(`/data/node-${id}/${topic}`)
      for (const name of disk.list(`/data/node-${id}/.partitions`))
        if (name.startsWith(topic)) disk.remove(`/data/node-${id}/.partitions/${name}`)
    })
  }
  for (const node of world.nodes) start(world, node)
  await world.until('all nodes serve', () => world.serving.length === world.nodes.length)
  await world.pass(10_000)
}

async function rescue(world: World, topic: string): Promise<void> {
  const { end } = await world.settled('the plan', world.at(world.nodes[0]).rescue(topic, 0, null))
  await world.settled('the rescue', world.at(world.nodes[0]).rescue(topic, 0, end))
}

test('a committed transaction is applied after a failover, although no client calls', () =>
  withProcesses(async () => {
    const { world, pipeline, stage, blocked, send } = await begin(3)
    pipeline.kill(stage)
    blocked.add('audit')
    expect(await send('inputs', 'audit')).toBe('UNKNOWN_OUTCOME')
    await world.pass(10_000)
    const coordinator = pipeline.leaderOf(CURSOR_TOPIC)!
    coordinator.isWanted = false
    world.kill(coordinator, true)
    blocked.clear()
    await world.pass(10_000)
    expect(recordsIn(await readBooks(pipeline), 'audit').map(({ id }) => id)).toEqual(['t0', 't1'])
  }))

test('a backup that is cut between a commit and its records is completed when it is adopted', () =>
  withProcesses(async () => {
    const { world, pipeline, blocked, send } = await begin(1)
    blocked.add('audit').add('counts')
    expect(await send('inputs', 'audit')).toBe('UNKNOWN_OUTCOME')
    const backups = new Backups(pipeline)
    await backups.take()
    blocked.clear()
    const successor = world.successor()
    await adoptBackup(successor, backups.disk)
    await requireExactBackup(pipeline.successor(successor, backups.acknowledged!))
  }))

test('a target that fails after the commit delays only the transactions that write to it, and their groups', () =>
  withProcesses(async () => {
    const { world, pipeline, stage, blocked, send } = await begin(1)
    blocked.add('counts').add('scratch')
    expect(await send('scratch', 'inputs')).toBe('UNKNOWN_OUTCOME')
    // The stage has committed a count that is not appended. Its successor must wait for that count.
    pipeline.kill(stage)
    pipeline.start(0)
    await send('inputs')
    await world.pass(15_000)
    await requireIndependent(pipeline)
    expect(pipeline.assignments.size).toBe(2)
    blocked.clear()
    expect(recordsIn(await requireRules(pipeline, true), 'scratch')).toHaveLength(1)
  }))

test('a target without a leader delays only the transactions that write to it, and their groups', () =>
  withProcesses(async () => {
    const { world, pipeline, send } = await begin(3)
    world.kill(world.nodes[0], false)
    await world.pass(10_000)
    await loseReplicas(world, world.nodes.slice(1), 'counts')
    await send('inputs')
    await world.pass(5000)
    await requireIndependent(pipeline)
    await rescue(world, 'counts')
    await requireRules(pipeline, true)
  }))

test('a transaction with more batches than a message can list commits, and one over the limit is refused at once', () =>
  withProcesses(async () => {
    const { pipeline } = await begin(1)
    for (const batches of [TRANSACTION_BATCHES_MAX + 1, 25_000]) await requireImported(pipeline, batches)
  }))

test('the commits to an unavailable topic hold up no others, and keep no others staged', () =>
  withProcesses(async () => {
    const { pipeline } = await begin(3)
    await requireOutageContained(pipeline)
  }))

test('the log and a metric name the topic for which committed records wait', () =>
  withProcesses(async () => {
    const { world, pipeline, said } = await begin(3)
    const process = pipeline.connect()
    const { lonely, node } = await strandRecord(pipeline, process)
    process.kill()
    const coordinator = pipeline.leaderOf(CURSOR_TOPIC)!
    const stalled = async () => {
      // `measure` also queries the real file system, which takes no simulated time.
      const [metrics] = await Promise.all([coordinator.node!.measure(), world.pass(100)])
      return metrics.find(({ name }) => name === 'walrus_transactions_stalled_seconds')?.values
    }
    await world.pass(45_000)
    const lines = said.filter((line) => line.includes('committed records'))
    expect(lines).toEqual([expect.stringMatching(`to ${lonely.name}/0 .* waited in ${STAGING_TOPIC} for 30 s`)])
    expect(await stalled()).toEqual([{ labels: { topic: lonely.name }, value: expect.closeTo(46, -1) }])
    start(world, node)
    await world.until('the record is appended', async () => (await stalled()) === undefined)
  }))

// Of five inputs, the rescue loses the end of one topic from the time of the second and third.
test.each([
  { topic: 'counts', outputs: [[1], [0, 1], [0, 1], [1], [1]] },
  { topic: STAGING_TOPIC, outputs: [[1], [1], [1], [1], [1]] },
  { topic: CURSOR_TOPIC, outputs: [[1], [1, 2], [1, 2], [1], [1]] },
])(
  'after a rescue of $topic the stage continues, and only what was lost is missing or repeated',
  ({ topic, outputs }) =>
    withProcesses(async () => {
      const { world, pipeline, send } = await begin(3)
      const [late, ...others] = world.nodes
      world.kill(late, false)
      await world.pass(10_000)
      for (const _ of [2, 3]) expect(await send('inputs', 'audit')).toBeUndefined()
      await requireRules(pipeline, true)
      await loseReplicas(world, others, topic)
      await rescue(world, topic)
      for (const _ of [4, 5]) expect(await send('inputs', 'audit')).toBeUndefined()
      await world.pass(15_000)
      const books = await readBooks(pipeline)
      expect(recordsIn(books, 'audit').map(({ id }) => id)).toEqual(['t0', 't1', 't2', 't3', 't4'])
      const found = recordsIn(books, 'inputs').map(
        ({ offset }) => recordsIn(books, 'counts').filter(({ input }) => input === `0/${offset}`).length,
      )
      expect(found).toEqual(outputs.map((allowed) => expect.toBeOneOf(allowed)))
      if (topic !== CURSOR_TOPIC) expect(recordsIn(books, 'copies')).toHaveLength(5)
    }),
)

test('a rescue of the staging topic that loses a committed transaction does not stop later ones', () =>
  withProcesses(async () => {
    const { world, pipeline, blocked, send } = await begin(3)
    const [late, ...others] = world.nodes
    world.kill(late, false)
    await world.pass(10_000)
    blocked.add('audit')
    expect(await send('audit')).toBe('UNKNOWN_OUTCOME')
    await loseReplicas(world, others, STAGING_TOPIC)
    blocked.clear()
    await rescue(world, STAGING_TOPIC)
    expect(await send('inputs', 'audit')).toBeUndefined()
    await world.pass(15_000)
    const books = await readBooks(pipeline)
    expect(recordsIn(books, 'audit').map(({ id }) => id)).toEqual(['t0', 't2'])
    expect(recordsIn(books, 'counts')).toHaveLength(2)
  }))

test('the staging topic is still trimmed after a rescue that has lost nothing', () =>
  withProcesses(async () => {
    const { world, pipeline, send } = await begin(1)
    // Only the history shows such a rescue. The coordinator keeps running, and its appends succeed.
    const { catalog, metadata, reads } = world.nodes[0].node!.parts
    const partition = catalog.keyOf(STAGING_TOPIC, 0)
    const { next } = await world.settled('the end', reads.endsOf(partition))
    const epoch = catalog.epochFor(partition, next, world.clock.dateMs(), reads.leaseOf(partition).number)
    const expected: [string, number][] = [[epoch[0], metadata.registers.versionOf(epoch[0])]]
    await world.settled('the divergence', metadata.change({ expected, set: [epoch] }))
    await send('inputs')
    await requireStagingTrimmed(pipeline)
    await requireRules(pipeline, true)
  }))

test.each([0.6, 3])('a commit whose outcome is unknown for %d hours is not appended twice', (hours) =>
  withProcesses(async () => {
    const { world, pipeline, stage, send } = await begin(1, 10 * HOUR_MS)
    pipeline.workMs = () => 500
    await send('inputs')
    await world.until('the stage has the input', () => pipeline.assignments.size === 2)
    // The commits of the stage and of a client arrive, but their answers do not.
    const { process } = stage
    const audit = await world.settled(
      'the topic',
      process.run((walrus) => pipeline.open(process, walrus, 'audit')),
    )
    world.net.cut.add(`${world.nodes[0].host}>${process.host}`)
    const outcome = process.run((walrus) => pipeline.transact(process, walrus, [audit]))
    await world.pass(1000)
    world.net.cut.add(`${process.host}>${world.nodes[0].host}`)
    world.net.reset(process.host)
    expect(recordsIn(await readBooks(pipeline), 'audit', 'counts')).toHaveLength(4)
    world.clock.skip(hours * HOUR_MS)
    // The coordinator forgets idle names once a minute.
    await world.pass(61_000)
    world.net.cut.clear()
    expect(await world.settled('the outcome', outcome)).toBe('UNKNOWN_OUTCOME')
    await send('inputs')
    await requireRules(pipeline, true)
  }),
)

test('a deposed coordinator does not refuse a transaction that its successor has committed', () =>
  withProcesses(async () => {
    const { world, pipeline, stage, send } = await begin(3)
    await send('scratch')
    const deposed = pipeline.leaderOf(CURSOR_TOPIC)!
    world.pause(deposed)
    await world.pass(10_000)
    const { process } = stage
    await world.settled(
      'the commit',
      process.run((walrus) => pipeline.send(process, walrus, ['scratch', 'audit'])),
    )
    const { request, isCommitted } = pipeline.requests.at(-1)!
    expect(isCommitted).toBe(true)
    await pipeline.inspect('the deletion', (walrus) => walrus.deleteTopic('scratch'))
    const repeat = deposed.node!.parts.groups.methods.transact(request).catch(systemErrorCode)
    world.unpause(deposed)
    expect(await world.settled('the answer', repeat)).toBe('ASK_TIMEOUT')
  }))

test("a deposed coordinator does not refuse its successor's Kafka producer", () =>
  withProcesses(async () => {
    const { world, pipeline } = await begin(3)
    const termOf = ({ node }: WorldNode) => world.settled('the coordinator', node!.parts.groups.kafkaGroups())
    const deposed = pipeline.leaderOf(CURSOR_TOPIC)!
    const stale = await termOf(deposed)
    world.pause(deposed)
    await world.pass(10_000)
    const { transactions } = await termOf(pipeline.leaderOf(CURSOR_TOPIC)!)
    const name = 'writer'
    const epoch = await world.settled('the epoch', transactions.init({ name, producerId: -1, epoch: -1 }, 60_000))
    const sender = { name, producerId: -1, epoch: -1, ...(epoch as object) }
    const answer = stale.transactions.end(sender, 'commit', null, true).catch(() => 'rejected')
    world.unpause(deposed)
    expect([sender.epoch, await world.settled('the answer', answer)]).toEqual([0, 'rejected'])
  }))

test('a transaction whose forwarding thread was restarted is not reported as refused', () =>
  withProcesses(async () => {
    const { world, pipeline, stage } = await begin(1)
    const { process } = stage
    const opened = process.run((walrus) => pipeline.open(process, walrus, 'audit'))
    const audit = await world.settled('the topic', opened)
    world.net.cut.add(`${world.nodes[0].host}>${process.host}`)
    const outcome = process.run((walrus) => pipeline.transact(process, walrus, [audit]))
    await world.pass(1000)
    expect(recordsIn(await readBooks(pipeline), 'audit')).toHaveLength(2)
    process.connected.log.killForwarder()
    expect(await world.settled('the outcome', outcome)).toBe('UNKNOWN_OUTCOME')
  }))

test("a commit that arrives after its partition's next grant appends nothing", () =>
  withProcesses(async () => {
    const { world, pipeline, stage, send } = await begin(1)
    pipeline.workMs = () => 500
    await send('inputs')
    await world.until('the stage has the input', () => pipeline.assignments.size === 2)
    world.net.cut.add(`${stage.process.host}>${world.nodes[0].host}`)
    await world.pass(1000)
    const late = pipeline.requests.at(-1)!
    expect(late).toMatchObject({ isCommitted: false, request: { batches: { length: 2 } } })
    pipeline.kill(stage, false)
    pipeline.start(0)
    await requireRules(pipeline, true)
    await world.settled('the late commit', requireSameOutcome(pipeline, late))
    await requireRules(pipeline, true)
  }))
