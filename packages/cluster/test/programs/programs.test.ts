import { expect, test } from 'vitest'
import { runSeeds } from '../../../core/test/simulation/run-seeds.js'
import { World, type WorldNode } from '../world/world.js'
import { WorldStory } from '../world/world-story.js'
import { ConnectedProgram, Member } from './connected-program.js'
import { Programs, settingOf } from './programs.js'

test('programs keep what was acknowledged, and their group handles all of it, whatever fails', {
  timeout: 0,
}, async () => {
  const { failed } = await runSeeds({ from: 1, seeds: 5, only: 'programs' }, async (seed, counts, trace) => {
    const story = new WorldStory(seed, trace)
    await story.run((world) => new Programs(world))
    counts.actions += story.world.events
  })
  expect(failed).toEqual([])
})

/** Some nodes, and two programs that have opened a topic. */
async function connected(timeoutMs = 30_000, size = 3) {
  const world = new World(1)
  while (world.nodes.length < size) world.add()
  await world.until('all nodes serve', () => world.serving.length === size)
  const setting = settingOf(world, timeoutMs)
  const programs = [new ConnectedProgram(setting), new ConnectedProgram(setting)]
  const done = <Value>(promise: Promise<Value>): Promise<Value> => world.settled('it is done', promise)
  const [places] = await done(Promise.all(programs.map((program) => program.open('jobs', { partitions: 2 }))))
  const holderOf = async (topic: string): Promise<WorldNode> =>
    world.nodes[(await done(world.serving[0].node!.door.partitionStatus(topic, 0))).holder - 1]
  return { world, programs, places, done, holderOf }
}

/** Two members, each with a partition. */
async function sharing() {
  const scene = await connected()
  const { world, programs, places, done } = scene
  const one = await done(Member.join(programs[0], places))
  const other = await done(Member.join(programs[1], places))
  await world.until('one is to give a partition up', () => one.shares.some(({ isRevoked }) => isRevoked))
  one.release(one.shares.find(({ isRevoked }) => isRevoked)!)
  await world.until('the other one has it', () => other.shares.length === 1)
  return { ...scene, one, other }
}

test.each(['dies', 'stands still'])(
  'members keep their partitions when the node that keeps the groups %s',
  async (how) => {
    const { world, one, other, holderOf } = await sharing()
    const before = [one.shares, other.shares]
    const keeper = await holderOf('__cursors')
    if (how === 'dies') world.kill(keeper, false)
    else world.pause(keeper)
    await world.pass(20_000)
    expect([one.shares, other.shares]).toEqual(before)
    await world.settled('one leaves', one.leave())
    await world.until('the other one has all', () => other.shares.length === 2, 1000)
  },
)

test('the partitions of a program that dies go to another one within seconds, at its last commit', async () => {
  const { world, programs, places, one, other, done } = await sharing()
  const [{ partition, generation }] = one.shares
  const producer = await done(programs[0].producer(places[partition]))
  for (const value of ['a', 'b']) await done(producer.append(Buffer.from(value))!)
  expect(await done(one.commit({ partition, generation, offset: 1 }))).toBe(true)
  programs[0].kill()
  await world.until('the other one has all', () => other.shares.length === 2, 6000)
  expect(other.shares[partition]).toMatchObject({ offset: 1, generation: generation + 1 })
})

test('without a majority, a program is told who is missing, and whether its record may be there', async () => {
  const { world, programs, places, done, holderOf } = await connected(10_000)
  const producer = await done(programs[0].producer(places[0]))
  const append = (value: string) => done(producer.append(Buffer.from(value))!)
  const holder = await holderOf('jobs')
  const others = world.nodes.filter((node) => node !== holder)
  const missing = expect.stringContaining(`nodes ${others[0].id} and ${others[1].id} do not answer`)
  expect(await append('first')).toBe(0)
  for (const node of others) world.kill(node, false)
  expect(await append('doubtful')).toMatchObject({ code: 'UNKNOWN_OUTCOME', message: missing })
  expect(await append('refused')).toMatchObject({ code: 'NO_QUORUM', message: missing })
  await expect(done(programs[1].destination.topics())).rejects.toMatchObject({ code: 'NO_QUORUM', message: missing })
  for (const node of others) world.start(node)
  await world.until('all nodes serve', () => world.serving.length === 3)
  const last = (await append('last')) as number
  const values = await done(programs[1].read(places[0], 0, last + 1))
  expect(values.filter((value) => value !== 'doubtful')).toEqual(['first', 'last'])
})

test('a program goes to the next holder within seconds when the one before stands still', async () => {
  const { world, programs, places, done, holderOf } = await connected()
  const producer = await done(programs[0].producer(places[0]))
  await world.pass(6000)
  world.pause(await holderOf('jobs'))
  expect(await world.settled('it is acknowledged', producer.append(Buffer.from('a'))!, 7000)).toBe(0)
})

test('a group gets the records that come in the place of those that an operator gave up', async () => {
  const { world, programs, places, done } = await connected(30_000, 5)
  const statusOf = (topic: string) => done(world.serving[0].node!.door.partitionStatus(topic, 0))
  const rescue = async (topic: string): Promise<void> => {
    const plan = await done(world.at(world.serving[0]).rescue(topic, 0, null))
    await done(world.at(world.serving[0]).rescue(topic, 0, plan.end))
  }
  const member = await done(Member.join(programs[0], places))
  const [late, ...others] = (await statusOf('jobs')).copies.map((id) => world.nodes[id - 1]).reverse()
  const producer = await done(programs[0].producer(places[0]))
  await done(producer.append(Buffer.from('kept'))!)
  await world.pass(1000)
  world.kill(late, false)
  await done(producer.append(Buffer.from('lost'))!)
  expect(await done(member.commit({ ...member.shares[0], offset: 2 }))).toBe(true)
  await world.pass(1000)
  for (const node of others) world.kill(node, false)
  world.start(late)
  await world.pass(15_000)
  const { copies } = await statusOf('__cursors')
  if (others.every(({ id }) => copies.includes(id))) await rescue('__cursors')
  const cursorOf = async () => (await done(programs[1].destination.groups('jobs')))[0].cursors[0].offset
  expect(await cursorOf()).toBe(2)
  await rescue('jobs')
  expect(await cursorOf()).toBe(1)
})
