import { encodeCursor, type GroupChange } from '@walrus-log/core'
import { beforeEach, expect, onTestFinished, test } from 'vitest'
import { installVirtualTime } from '../../../actors/test/simulation/virtual-time.js'
import { runSeeds } from '../../../core/test/simulation/run-seeds.js'
import { maybeSecured } from '../world/run-story.js'
import { World, type WorldNode } from '../world/world.js'
import { WorldStory } from '../world/world-story.js'
import { AdministeredGroup } from './administered-group.js'
import { ConnectedProgram } from './connected-program.js'
import { settingOf } from './programs.js'

// Use virtual time, because `pauseGroup` uses the thread's own timers while it waits for the members.
beforeEach(installVirtualTime)

test('group resets, deletions and pauses are atomic and durable under random faults', async () => {
  const { failed } = await runSeeds({ from: 1, seeds: 10, only: 'group-admin' }, async (seed, counts, trace) => {
    const story = maybeSecured(seed, new WorldStory(seed, trace))
    let load: AdministeredGroup | undefined
    await story.run((world) => {
      load = new AdministeredGroup(world)
      return load
    })
    counts.actions += story.world.events
    for (const outcome of load?.outcomes ?? []) counts.faults.set(outcome, (counts.faults.get(outcome) ?? 0) + 1)
  })
  expect(failed).toEqual([])
})

/** Three nodes, an operator and a worker. The worker's consumer has read the topic's three records without committing. */
async function scene() {
  const world = new World(1)
  while (world.nodes.length < 3) world.add()
  await world.until('all nodes serve', () => world.serving.length === 3)
  const [operator, worker] = [0, 1].map(() => new ConnectedProgram(settingOf(world, 30_000)))
  for (const { log } of [operator, worker]) onTestFinished(() => log.kill())
  const done = <Value>(promise: Promise<Value>): Promise<Value> => world.settled('the call completes', promise)
  const topic = await done(operator.open('jobs'))
  await done(topic.producer().appendBatch(['a', 'b', 'c']))
  const consumer = (await done(worker.open('jobs'))).consumer('g', { checkpoint: 'manual' })
  expect(await done(consumer.read())).toHaveLength(3)
  const coordinator = async (): Promise<WorldNode> =>
    world.nodes[(await done(world.serving[0].node!.parts.reads.partitionStatus('__cursors', 0))).holder - 1]
  const links = world.nodes.map((node) => `${worker.program.host}>${node.host}`)
  const cutWorker = (isCut: boolean): void => {
    for (const link of links) world.net.cut[isCut ? 'add' : 'delete'](link)
  }
  const key = { group: 'g', topic: 'jobs', createdMs: topic.config.createdAt }
  return { world, operator, topic, consumer, done, coordinator, cutWorker, key }
}

test('a new coordinator does not reset a group whose member has not reconnected yet', async () => {
  const { world, topic, done, coordinator, cutWorker } = await scene()
  cutWorker(true)
  world.kill(await coordinator(), false)
  expect(await done(topic.describeGroup('g'))).toMatchObject({ members: [] })
  const outcome = topic.resetGroup('g', { to: 'end' }).catch((error) => error.code)
  await world.pass(500)
  cutWorker(false)
  expect(await done(outcome)).toBe('GROUP_ACTIVE')
})

test('a deleted group stays deleted after a late commit, a trim of the cursor log and a failover', async () => {
  const { world, operator, topic, consumer, done, coordinator, key } = await scene()
  await done(consumer.close())
  const [{ cursors }] = await done(operator.destination.groups('jobs'))
  await done(topic.deleteGroup('g'))
  const first = await coordinator()
  const append = (value: Uint8Array) =>
    done(first.node!.parts.text.putsOf('__cursors/0').put(value, new AbortController().signal))
  // Write more than 8 MiB, the size at which the cursor log is trimmed.
  await append(new Uint8Array(9 << 20))
  await done(operator.destination.shortenCursors())
  await world.pass(2000)
  expect((await done(first.node!.parts.reads.endsOf('__cursors/0'))).first).toBeGreaterThan(0)
  await append(encodeCursor({ ...key, ...cursors[0], offset: 3 }))
  world.kill(first, false)
  expect(await done(topic.groups())).toEqual([])
  expect(await done(topic.consumer('g').read())).toHaveLength(3)
})

test('a pause survives a coordinator failover, and a reset succeeds only once the members have released their partitions', async () => {
  const { world, topic, consumer, done, coordinator, cutWorker } = await scene()
  expect(await done(topic.pauseGroup('g'))).toMatchObject({ isPaused: true, members: [{ partitions: [0] }] })
  cutWorker(true)
  world.kill(await coordinator(), false)
  expect(await done(topic.describeGroup('g'))).toMatchObject({ isPaused: true, members: [] })
  const outcome = topic.resetGroup('g', { to: 'end' }).catch((error) => error.message)
  await world.pass(500)
  cutWorker(false)
  expect(await done(outcome)).toMatch('a member still has records in flight')
  await done(consumer.commit())
  const next = consumer.read({ wait: true })
  await done(topic.resetGroup('g', { to: 1 }))
  await world.pass(10_000)
  expect(await done(topic.describeGroup('g'))).toMatchObject({ members: [{ partitions: [], pid: process.pid }] })
  await done(topic.resumeGroup('g'))
  expect(await done(next)).toMatchObject([{ offset: 1 }, { offset: 2 }])
})

test('a pause request resolves once the pause is durable, even if the cluster goes down before the members have stopped', async () => {
  const { world, topic, done } = await scene()
  const paused = topic.pauseGroup('g')
  await world.pass(1000)
  for (const node of world.nodes) world.kill(node, false)
  expect(await done(paused)).toMatchObject({ isPaused: true, members: [{ partitions: [0] }] })
})

test("a deleted group disappears from the nodes' metrics", async () => {
  const { world, topic, consumer, done } = await scene()
  const measured = async () => {
    // `measure` also queries the real file system, which takes no simulated time.
    const [metrics] = await Promise.all([Promise.all(world.nodes.map(({ node }) => node!.measure())), world.pass(100)])
    return metrics.flat().flatMap(({ name, values }) => (name === 'walrus_group_lag_records' ? values : []))
  }
  await done(consumer.close())
  expect(await measured()).toEqual([{ labels: { topic: 'jobs', group: 'g' }, value: 3 }])
  await done(topic.deleteGroup('g'))
  expect(await measured()).toEqual([])
})

test('a node refuses invalid group changes that the library would never send', async () => {
  const { operator, consumer, done, key } = await scene()
  await done(consumer.close())
  const cursor = { partition: 0, generation: 1, offset: 1 }
  const inbox = await done(operator.open('cart.inbox', { codec: 'msgpack', owner: 'inbox' }))
  const pause = { isPaused: true, generation: 0 }
  const cases: [Partial<GroupChange>, string][] = [
    [{ cursors: [{ ...cursor, offset: 4 }] }, 'OFFSET_OUT_OF_RANGE'],
    [{ cursors: [{ ...cursor, partition: 1 }] }, 'INVALID_ARGUMENT'],
    [{ cursors: [cursor, cursor] }, 'INVALID_ARGUMENT'],
    [{ group: '__get' }, 'INVALID_ARGUMENT'],
    [{ group: 'a/b' }, 'INVALID_ARGUMENT'],
    [{ group: 'entities', topic: 'cart.inbox', createdMs: inbox.config.createdAt }, 'INVALID_ARGUMENT'],
    [{ createdMs: 1 }, 'UNKNOWN_TOPIC'],
    [{ cursors: [] }, 'INVALID_ARGUMENT'],
    [{ pause }, 'INVALID_ARGUMENT'],
    [{ cursors: [], pause, group: 'walrus-redrive' }, 'INVALID_ARGUMENT'],
    [{ cursors: [], pause, group: 'h' }, 'UNKNOWN_GROUP'],
  ]
  for (const [change, code] of cases) {
    const changed = operator.destination.changeGroup({ ...key, cursors: [cursor], isWhole: false, ...change })
    await expect(done(changed)).rejects.toMatchObject({ code })
  }
})
