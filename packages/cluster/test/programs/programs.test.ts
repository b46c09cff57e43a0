import { expect, onTestFinished, test } from 'vitest'
import { runSeeds } from '../../../core/test/simulation/run-seeds.js'
import { maybeSecured } from '../world/run-story.js'
import { World, type WorldNode } from '../world/world.js'
import { WorldStory } from '../world/world-story.js'
import { append, ConnectedProgram } from './connected-program.js'
import { Programs, settingOf } from './programs.js'

test('acknowledged records are kept and handled by the consumer group under random faults', {
  tags: 'deep',
}, async () => {
  const { failed } = await runSeeds({ from: 1, seeds: 20, only: 'programs' }, async (seed, counts, trace) => {
    const story = maybeSecured(seed, new WorldStory(seed, trace))
    await story.run((world) => new Programs(world))
    counts.actions += story.world.events
  })
  expect(failed).toEqual([])
})

test('a seed produces the same story on every run', async () => {
  const linesOf = async (): Promise<string[]> => {
    const lines: string[] = []
    await new WorldStory(1, (line) => lines.push(line)).run((world) => new Programs(world))
    return lines
  }
  expect(await linesOf()).toEqual(await linesOf())
})

/** A cluster, and two clients that have opened a topic. */
async function connected(timeoutMs = 30_000, size = 3) {
  const world = new World(1)
  while (world.nodes.length < size) world.add()
  await world.until('all nodes serve', () => world.serving.length === size)
  const setting = settingOf(world, timeoutMs)
  const programs = [new ConnectedProgram(setting), new ConnectedProgram(setting)]
  const done = <Value>(promise: Promise<Value>): Promise<Value> => world.settled('the call completes', promise)
  for (const { log } of programs) onTestFinished(() => log.kill())
  const topics = await done(Promise.all(programs.map((program) => program.open('jobs', { partitions: 2 }))))
  const holderOf = async (topic: string): Promise<WorldNode> =>
    world.nodes[(await done(world.serving[0].node!.parts.reads.partitionStatus(topic, 0))).holder - 1]
  return { world, programs, topics, done, holderOf }
}

/** Two members, each with a partition. */
async function sharing() {
  const scene = await connected()
  const { world, programs, topics } = scene
  const [one, other] = programs.map(({ log }) => log)
  const consumer = topics[0].consumer('workers')
  await world.until('the first member has both partitions', async () => (await one.shares()).length === 2)
  topics[1].consumer('workers')
  await world.until('the second member has a partition', async () => (await other.shares()).length === 1)
  return { ...scene, one, other, consumer }
}

test.each(['dies', 'freezes'])("members keep their partitions when the coordinator's node %s", async (how) => {
  const { world, one, other, consumer, holderOf } = await sharing()
  const before = [await one.shares(), await other.shares()]
  const coordinator = await holderOf('__cursors')
  if (how === 'dies') world.kill(coordinator, false)
  else world.pause(coordinator)
  await world.pass(20_000)
  expect([await one.shares(), await other.shares()]).toEqual(before)
  await world.settled('the first member leaves', consumer.close())
  await world.until('the second member has both partitions', async () => (await other.shares()).length === 2, 1000)
})

test('a joining consumer does not time out while a new coordinator is waiting for the previous members', async () => {
  const { world, topics, done, holderOf } = await connected(2000)
  await done(append(topics[0].producer({ partition: 0 }), 'a'))
  const first = topics[0].consumer('workers')
  await done(first.lag())
  await done(first.close())
  const coordinator = await holderOf('__cursors')
  world.kill(coordinator, false)
  world.start(coordinator)
  await world.until('all nodes serve', () => world.serving.length === 3)
  await world.pass(1000)
  expect(await done(topics[1].consumer('workers').read())).toMatchObject([{ value: 'a' }])
})

test('the partitions of a killed client are reassigned within seconds, and resume from its last commit', async () => {
  const { world, topics, one, other, consumer, done } = await sharing()
  const [{ partition, generation }] = await one.shares()
  const producer = topics[0].producer({ partition })
  for (const value of ['a', 'b']) await done(append(producer, value))
  expect(await done(consumer.read(1))).toMatchObject([{ value: 'a' }])
  await done(consumer.commit())
  one.kill()
  await world.until('the second member has both partitions', async () => (await other.shares()).length === 2, 6000)
  expect((await other.shares())[partition]).toMatchObject({ offset: 1, generation: generation + 1 })
})

test('without a majority, errors name the missing nodes and say whether the record may be stored', async () => {
  const { world, programs, topics, done, holderOf } = await connected(10_000)
  const producer = topics[0].producer({ partition: 0 })
  const send = (value: string) => done(append(producer, value))
  const leader = await holderOf('jobs')
  const others = world.nodes.filter((node) => node !== leader)
  const missing = expect.stringContaining(`nodes ${others[0].id} and ${others[1].id} do not answer`)
  expect(await send('first')).toBe(0)
  for (const node of others) world.kill(node, false)
  expect(await send('doubtful')).toMatchObject({ code: 'UNKNOWN_OUTCOME', message: missing })
  // Wait until the unanswered call has closed its connection (after 12 s). An append in flight at that moment would also be in doubt.
  await world.pass(3000)
  expect(await send('refused')).toMatchObject({ code: 'NO_QUORUM', message: missing })
  await expect(done(programs[1].destination.topics())).rejects.toMatchObject({ code: 'NO_QUORUM', message: missing })
  for (const node of others) world.start(node)
  await world.until('all nodes serve', () => world.serving.length === 3)
  await send('last')
  const values = await done(programs[1].read(topics[1], 0))
  expect(values.filter((value) => value !== 'doubtful')).toEqual(['first', 'last'])
})

test('close settles the first record of a lane that the forwarding thread has not seen yet', async () => {
  const { programs, topics, done } = await connected()
  const producer = topics[0].producer({ partition: 0 })
  const appended = append(producer, 'a')
  await done(programs[0].log.close())
  expect(await appended).toBe(0)
})

test('close settles a record that is waiting for a retry', async () => {
  const { world, programs, topics, done, holderOf } = await connected()
  world.kill(await holderOf('jobs'), false)
  const appended = append(topics[0].producer({ partition: 0 }), 'a')
  await world.pass(100)
  await done(programs[0].log.close())
  expect(await appended).toBe(0)
})

test('a reader and a consumer wait through an outage in which the forwarding thread has died', async () => {
  const { world, programs, topics, done } = await connected(2000)
  await done(append(topics[1].producer({ partition: 0 }), 'a'))
  for (const node of world.nodes) world.kill(node, false)
  programs[0].log.killForwarder()
  const waits = [topics[0].read({ follow: true }).next(), topics[0].consumer('workers').read({ wait: true })]
  const outcomes = Promise.allSettled(waits)
  await world.pass(5000)
  for (const node of world.nodes) world.start(node)
  expect(await done(outcomes)).toMatchObject([{ value: { done: false } }, { value: [{ value: 'a' }] }])
})

test('a client switches to the next leader within seconds when the old leader freezes', async () => {
  const { world, topics, holderOf } = await connected()
  const producer = topics[0].producer({ partition: 0 })
  await world.pass(6000)
  world.pause(await holderOf('jobs'))
  expect(await world.settled('it is acknowledged', append(producer, 'a'), 7000)).toBe(0)
})

test('after a rescue, a group receives the records that replace the lost ones, and readers positioned past the new end fail', async () => {
  const { world, programs, topics, done } = await connected(30_000, 5)
  const statusOf = (topic: string) => done(world.serving[0].node!.parts.reads.partitionStatus(topic, 0))
  const rescue = async (topic: string): Promise<void> => {
    const plan = await done(world.at(world.serving[0]).rescue(topic, 0, null))
    await done(world.at(world.serving[0]).rescue(topic, 0, plan.end))
  }
  const consumer = topics[0].consumer('workers')
  await done(consumer.lag())
  const [late, ...others] = (await statusOf('jobs')).copies.map((id) => world.nodes[id - 1]).reverse()
  const producer = topics[0].producer({ partition: 0 })
  await done(append(producer, 'kept'))
  await world.pass(1000)
  world.kill(late, false)
  await done(append(producer, 'lost'))
  const following = { partition: 0, follow: true }
  const [plain, positioned] = [topics[0].read(following), topics[0].read({ ...following, positions: [] })]
  for (const reader of [plain, plain, positioned]) await done(reader.next())
  const { position } = (await done(positioned.next())).value as { position: string }
  const fromEnd = topics[0].read({ ...following, from: 'end' })
  const outcomes = Promise.allSettled([plain, positioned, fromEnd].map((reader) => reader.next()))
  const lagging = topics[0].read(following)
  expect(await done(consumer.read())).toHaveLength(2)
  await done(consumer.commit())
  await world.pass(1000)
  for (const node of others) world.kill(node, false)
  world.start(late)
  await world.pass(15_000)
  const { copies } = await statusOf('__cursors')
  if (others.every(({ id }) => copies.includes(id))) await rescue('__cursors')
  const cursorOf = async () => (await done(programs[1].destination.groups('jobs')))[0].cursors[0].offset
  expect(await cursorOf()).toBe(2)
  // This reader fetches the partition's history before the rescue, but its end offset after the rescue.
  const straddling = Promise.allSettled([topics[1].read({ ...following, positions: [position] }).next()])
  await world.pass(500)
  await rescue('jobs')
  expect(await done(straddling)).toMatchObject([{ reason: { code: 'LOG_DIVERGED', offset: 1 } }])
  expect(await cursorOf()).toBe(1)

  const valuesOf = async (batches: AsyncIterable<Iterable<{ value: unknown }>>, count = Infinity) => {
    const values: unknown[] = []
    for await (const batch of batches) if (values.push(...Array.from(batch, ({ value }) => value)) >= count) break
    return values
  }
  expect(await done(valuesOf(topics[0].read({ partition: 0 })))).toEqual(['kept'])
  expect(topics[0].offsets()[0].next).toBe(1)
  const other = topics[1].producer({ partition: 0 })
  for (const value of ['new', 'newer']) await done(append(other, value))
  const reason = { code: 'LOG_DIVERGED', topic: 'jobs', partition: 0, offset: 1 }
  expect(await done(outcomes)).toMatchObject([{ reason }, { reason }, { reason }])
  expect(await done(valuesOf(lagging, 3))).toEqual(['kept', 'new', 'newer'])
  const handled: unknown[] = []
  while (handled.length < 2) for (const { value } of await done(consumer.read({ wait: true }))) handled.push(value)
  expect(handled).toEqual(['new', 'newer'])
  // The append must succeed although the producer's sequence number is ahead of the last one that the partition remembers.
  expect(await done(append(producer, 'last'))).toBe(3)
})
