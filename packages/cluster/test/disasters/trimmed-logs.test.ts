// Some logs copy their live state forward and then trim their start. These tests rescue such logs from a replica that lacks the copies.

import { defineJournaledActor, type Topic, type Walrus } from '@walrus-log/actors'
import { CURSOR_TOPIC, SCHEDULE_TOPIC } from '@walrus-log/core'
import { expect, onTestFailed, test, vi } from 'vitest'
import { onVirtualTime } from '../../../actors/test/simulation/virtual-time.js'
import { SimulatedProcess, withProcesses } from '../applications/simulated-process.js'
import { settingOf } from '../programs/programs.js'
import { numbers, sorted, valuesOf } from '../support/numbers.js'
import { isClusterHealthy } from '../world/checks.js'
import { start } from '../world/events.js'
import { World, type WorldNode } from '../world/world.js'
import { WorldStore } from '../world/world-store.js'
import { loseTopics } from './cluster-story.js'

const DUE_MS = 120_000

const mailsOf = (walrus: Walrus): Promise<Topic<number>> => walrus.topic('mails', { codec: 'json' })

/** Three nodes, of which `late` falls behind in `topic`. */
async function clusterFor(topic: string, { hasStore = false } = {}) {
  const lines: string[] = []
  onTestFailed(() => console.error(lines.slice(-60).join('\n')))
  const world = new World(1, (line) => lines.push(line))
  Object.assign(world.ways, { entriesMax: 20, segmentBytes: 4096 })
  if (hasStore) new WorldStore(world)
  await world.grow(3)
  const [late, ...others] = world.nodes.toReversed()
  const statusAt = async ({ node }: WorldNode) =>
    (await world.settled('the status', node!.parts.reads.methods.copyHere(`${topic}/0`)))!
  const stop = (node: WorldNode): void => {
    node.isWanted = false
    world.kill(node, false)
  }
  const untilWell = () =>
    world.until('all replicas have caught up', () =>
      world.settled('the status', isClusterHealthy(world, { copiesMin: 3 })),
    )
  const rescue = (end: number | null) => world.settled('the rescue', world.at(late).rescue(topic, 0, end))
  async function run<Result>(use: (mails: Topic<number>, walrus: Walrus) => Promise<Result>): Promise<Result> {
    const process = new SimulatedProcess(settingOf(world, 60_000, () => 0.1))
    const running = process.run(async (walrus) => use(await mailsOf(walrus), walrus))
    const result = await world.settled('the process is done', running)
    process.kill()
    return result
  }
  return {
    world,
    late,
    run,
    stop,
    statusAt,
    untilWell,
    rescue,
    /** Stops `late`, and repeats `churn` until the log is trimmed well past that replica's end offset. Returns the end offset. */
    async leaveBehind(churn: Parameters<typeof run>[0]): Promise<number> {
      await untilWell()
      await world.pass(2000)
      const { next } = await statusAt(late)
      stop(late)
      for (let round = 0; (await statusAt(others[0])).first < next + 60; round++) {
        expect(round, 'the log is trimmed').toBeLessThan(10)
        await run(churn)
      }
      return next
    },
    async loseOthers(): Promise<void> {
      for (const node of others) stop(node)
      for (const node of others) node.disk.calmly(() => loseTopics(node, [topic]))
      for (const node of world.nodes) start(world, node)
      await world.until('all nodes serve', () => world.serving.length === 3)
      await world.pass(5000)
    },
  }
}

async function append(topic: Topic<number>, values: readonly number[]): Promise<void> {
  const producer = topic.producer()
  await Promise.all(values.map((value) => producer.append(value)))
  await producer.close()
}

/** Starts a consumer with `from: 'end'`, and then appends `value`. Commits and returns the first value that the group receives. */
async function takeOne(topic: Topic<number>, group: string, value: number): Promise<number> {
  const take = async (): Promise<number | undefined> => {
    const consumer = topic.consumer(group, { from: 'end', follow: false })
    const [record] = await consumer.read(1)
    await consumer.commit()
    await consumer.close()
    return record?.value
  }
  const earlier = await take()
  await append(topic, [value])
  return earlier ?? (await take())!
}

async function commitOften(mails: Topic<number>): Promise<void> {
  await append(mails, numbers(100, 140))
  const consumer = mails.consumer('busy', { checkpoint: 'each' })
  for await (const { value } of consumer) {
    await consumer.commit()
    if (value === 139) break
  }
  await consumer.close()
}

test("a rescue of the cursor topic keeps the replica's cursors, even if the log was trimmed past the replica's end", () =>
  withProcesses(async () => {
    const cluster = await clusterFor(CURSOR_TOPIC)
    await cluster.run((mails) => takeOne(mails, 'idle', 1))
    await cluster.run(commitOften)
    const end = await cluster.leaveBehind(commitOften)
    await cluster.loseOthers()
    const plan = await cluster.rescue(null)
    expect(plan).toMatchObject({ node: cluster.late.id, end })
    expect(plan.mayLoseOlder).toBeUndefined()
    await cluster.rescue(end)
    await cluster.untilWell()
    // Stop the rescued replica, to check that the new replicas also have the older records.
    cluster.stop(cluster.late)
    expect(await cluster.run((mails) => takeOne(mails, 'idle', 2))).toBe(100)
    expect(await cluster.run((mails) => takeOne(mails, 'new', 3))).toBe(3)
  }))

test('a rescue warns if the replica was still being refilled, and a group that lost its cursor skips no records', () =>
  withProcesses(async () => {
    const cluster = await clusterFor(CURSOR_TOPIC)
    const { world, late } = cluster
    await cluster.run((mails) => takeOne(mails, 'idle', 1))
    await cluster.leaveBehind(commitOften)
    const hasStartedOver = (): boolean => {
      const names = late.disk.list(`/data/node-${late.id}/${CURSOR_TOPIC}/0`)
      return names.some((name) => name.endsWith('.producers')) && !names.some((name) => /^0+\.log$/.test(name))
    }
    start(world, late)
    await world.pass(60_000, hasStartedOver)
    cluster.stop(late)
    await cluster.loseOthers()
    const plan = await cluster.rescue(null)
    expect(plan).toMatchObject({ node: late.id, mayLoseOlder: true })
    await cluster.rescue(plan.end)
    expect(await cluster.run((mails) => takeOne(mails, 'idle', 2))).toBe(1)
    const firstOfNewTopic = await cluster.run(async (_mails, walrus) => {
      const topic = await walrus.topic<number>('newer', { codec: 'json' })
      await append(topic, [1])
      return takeOne(topic, 'idle', 2)
    })
    expect(firstOfNewTopic).toBe(2)
  }))

test('followers apply a trim of the cursor topic once they have the copied cursors, even without further writes', () =>
  withProcesses(async () => {
    const cluster = await clusterFor(CURSOR_TOPIC)
    await cluster.run(commitOften)
    await cluster.leaveBehind(commitOften)
    start(cluster.world, cluster.late)
    await cluster.run(commitOften)
    await cluster.untilWell()
    await cluster.world.pass(2000)
    for (const node of cluster.world.nodes) {
      const { first, keptFrom } = await cluster.statusAt(node)
      expect(keptFrom).toBe(first)
    }
  }))

test('a rescue of the schedule topic keeps the pending records that the replica had', () =>
  withProcesses(async () => {
    const cluster = await clusterFor(SCHEDULE_TOPIC)
    const churn = async (mails: Topic<number>): Promise<void> => {
      for (const _ of numbers(0, 20)) await mails.cancelScheduled((await mails.schedule(-1, { afterMs: DUE_MS })).id)
    }
    await cluster.run((mails) => Promise.all(numbers(0, 5).map((value) => mails.schedule(value, { afterMs: DUE_MS }))))
    await cluster.run(churn)
    const end = await cluster.leaveBehind(churn)
    await cluster.loseOthers()
    await cluster.rescue(end)
    await cluster.run(churn)
    expect(await cluster.run(async (mails) => (await mails.stats()).scheduled)).toBe(5)
    await cluster.world.pass(DUE_MS)
    expect(sorted(await cluster.run((mails) => valuesOf(mails)))).toEqual(numbers(0, 5))
  }))

const counter = defineJournaledActor<{ add(): number; count(): number }, number, number>({
  initial: 0,
  apply: (count: number, step: number) => count + step,
  commands: (_context, { state, persist }) => ({ add: () => persist(1, (count) => count), count: () => state() }),
  snapshotEvery: 5,
  keepEvents: false,
})

async function addSome(_mails: Topic<number>, walrus: Walrus): Promise<void> {
  const actor = await walrus.spawn(counter, { name: 'counter' })
  for (const _ of numbers(0, 22)) await actor.ask.add()
  await walrus.stop(actor)
}

const countOf = async (_mails: Topic<number>, walrus: Walrus): Promise<number> =>
  (await walrus.spawn(counter, { name: 'counter' })).ask.count()

test('a rescue of a journal keeps the state that the replica had', () =>
  withProcesses(async () => {
    const cluster = await clusterFor('journal.counter')
    await cluster.run(addSome)
    const end = await cluster.leaveBehind(addSome)
    await cluster.loseOthers()
    await cluster.rescue(end)
    expect(await cluster.run(countOf)).toBe(22)
  }))

/** A journal in a cluster with a store. The journal was trimmed before `late` stopped, and has grown since. */
async function journalWithStore() {
  const cluster = await clusterFor('journal.counter', { hasStore: true })
  const firstNow = async () => (await cluster.statusAt(cluster.world.nodes[0])).first
  await cluster.untilWell()
  await cluster.run(addSome)
  await cluster.untilWell()
  await cluster.world.pass(2000)
  const first = await firstNow()
  expect(first).toBeGreaterThan(0)
  cluster.stop(cluster.late)
  for (const _ of numbers(0, 3)) await cluster.run(addSome)
  return { ...cluster, first, firstNow }
}

test('with a store, a rescue of a journal keeps at least the state that the replica had', () =>
  withProcesses(async () => {
    const cluster = await journalWithStore()
    await cluster.loseOthers()
    const { end, mayLoseOlder } = await cluster.rescue(null)
    expect(mayLoseOlder).toBeUndefined()
    await cluster.rescue(end)
    // The store may have later events than the replica.
    const count = await cluster.run(countOf)
    expect(count).toBeGreaterThanOrEqual(22)
    await cluster.run(addSome)
    expect(await cluster.run(countOf)).toBe(count + 22)
  }))

test("with a store, a rescue preview warns if the journal's replica was still being refilled", () =>
  withProcesses(async () => {
    const cluster = await clusterFor('journal.counter', { hasStore: true })
    const { world, late } = cluster
    await cluster.untilWell()
    await cluster.run(addSome)
    await world.pass(2000)
    cluster.stop(late)
    late.disk.calmly(() => loseTopics(late, ['journal.counter']))
    start(world, late)
    const folder = `/data/node-${late.id}/journal.counter/0`
    const hasLog = (): boolean =>
      late.disk.exists(folder) && late.disk.list(folder).some((name) => name.endsWith('.log'))
    await world.pass(60_000, hasLog)
    // The power fails before the first records are synced.
    world.kill(late, true)
    await cluster.loseOthers()
    expect(await cluster.rescue(null)).toMatchObject({ mayLoseOlder: true })
  }))

test('with a store, a journal is trimmed even if one replica always lags', () =>
  withProcesses(async () => {
    const cluster = await clusterFor('journal.counter', { hasStore: true })
    await cluster.untilWell()
    cluster.late.slowMs = 600
    for (const _ of numbers(0, 20)) {
      await cluster.run(addSome)
      await cluster.world.pass(1000)
    }
    const { first, next } = await cluster.statusAt(cluster.world.nodes[0])
    expect(first).toBeGreaterThan(next / 2)
    expect(await cluster.run(countOf)).toBe(20 * 22)
  }))

test('with a store, a journal warns that it cannot be trimmed while a replica is down, and is trimmed once the replica returns', () =>
  withProcesses(async () => {
    // No cleanup is needed, because `withProcesses` restores `process.emitWarning`.
    const warn = vi.fn()
    process.emitWarning = warn
    const cluster = await journalWithStore()
    const { world } = cluster
    const application = new SimulatedProcess(settingOf(world, 60_000, () => 0.1))
    const done = <Result>(use: (walrus: Walrus) => Promise<Result>) =>
      world.settled('the call completes', application.run(use))
    const actor = await done((walrus) => walrus.spawn(onVirtualTime(counter), { name: 'counter' }))
    for (const _ of numbers(0, 2)) {
      expect(warn).not.toHaveBeenCalled()
      for (const _ of numbers(0, 11)) await done(() => actor.ask.add())
      await world.pass(61_000)
    }
    application.kill()
    expect(warn.mock.calls).toEqual([[expect.stringContaining('keeps growing'), { code: 'WALRUS_SNAPSHOT' }]])
    expect(await cluster.firstNow()).toBe(cluster.first)
    start(cluster.world, cluster.late)
    await cluster.untilWell()
    await cluster.run(addSome)
    await cluster.world.pass(2000)
    expect(await cluster.firstNow()).toBeGreaterThan(cluster.first + 80)
    expect(await cluster.run(countOf)).toBe(132)
  }))
