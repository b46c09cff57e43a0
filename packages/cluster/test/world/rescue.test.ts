import { expect, onTestFailed, test } from 'vitest'
import type { PartitionStatus } from '#cluster/net/calls/node-calls.js'
import { isClusterHealthy, requireKept } from './checks.js'
import { Client } from './clients.js'
import { World, type WorldNode } from './world.js'

/** A cluster of `size` nodes, and a topic with three replicas. */
async function begin(size: number, seed = 1, threads?: number) {
  const lines: string[] = []
  onTestFailed(() => console.error(lines.join('\n')))
  const world = new World(seed, (line) => lines.push(line))
  if (threads !== undefined) world.ways.threads = threads
  while (world.nodes.length < size) world.add()
  await world.until('all nodes serve', () => world.nodes.every(({ node }) => node !== undefined))
  const ask = (request: string): Promise<string | undefined> => world.settled(request, new Client(world).ask(request))
  const fill = async (...values: string[]): Promise<void> => {
    for (const value of values) expect(await ask(`PUT trips ${value}`)).toBe('OK')
  }
  expect(await ask('REGISTER trips')).toBe('OK')
  const any = () => world.at(world.nodes.find(({ node }) => node !== undefined)!)
  const partition = async (topic = 'trips'): Promise<PartitionStatus> => {
    const { topics } = await world.settled('the status', any().status())
    return topics.find(({ name }) => name === topic)!.partitions[0]!
  }
  const rescue = (topic: string, end: number | null) => world.settled(`rescue ${topic}`, any().rescue(topic, 0, end))
  const nodesOf = async (): Promise<WorldNode[]> => {
    const { holder: leader, copies } = await partition()
    return [leader, ...copies.filter((copy) => copy !== leader)].map((id) => world.nodes[id - 1]!)
  }
  const lose = (...nodes: WorldNode[]): void => {
    for (const node of nodes) {
      node.isWanted = false
      world.kill(node, true)
    }
  }
  return { world, ask, fill, partition, rescue, nodesOf, lose }
}

test.each([1, 2])(
  'a rescue restores a topic from its only surviving replica once the operator confirms (seed %i)',
  async (seed) => {
    const { world, ask, fill, partition, rescue, nodesOf, lose } = await begin(5, seed)
    const [leader, other, late] = (await nodesOf()) as [WorldNode, WorldNode, WorldNode]
    await fill('one', 'two')
    await world.pass(2000)
    await expect(rescue('trips', null)).rejects.toThrow('trips/0 needs no rescue')
    lose(late)
    // Wait until the cursor topic has no replica on that node.
    await world.pass(4000)
    await fill('lost', 'lost too')
    for (const value of ['one', 'two', 'lost']) expect(await ask('GET trips')).toBe(`OK ${value}`)
    await world.pass(2000)
    lose(leader, other)
    world.start(late)
    await world.pass(20_000)
    expect((await partition()).next).toBe(null)

    // The cursor topic may have had its replicas on the same nodes.
    const cursors = await rescue('__cursors', null).catch(() => undefined)
    if (cursors !== undefined) {
      await expect(rescue('trips', null)).rejects.toThrow(
        '__cursors, which stores the cursors of GET and of consumer groups, is stuck',
      )
      await rescue('__cursors', cursors.end)
    }
    const plan = { node: late.id, end: 2, silent: expect.arrayContaining([leader.id, other.id]) }
    expect(await rescue('trips', null)).toMatchObject(plan)
    await expect(rescue('trips', 3)).rejects.toThrow('the longest reachable replica of trips/0 now ends at 2')
    await world.pass(5000)
    expect((await partition()).next).toBe(null)
    await rescue('trips', 2)
    await fill('three', 'four', 'five')
    for (const value of ['three', 'four', 'five']) expect(await ask('GET trips')).toBe(`OK ${value}`)
    expect(await ask('GET trips')).toBe('EMPTY')

    // The lost nodes return.
    for (const node of [leader, other]) world.start(node)
    await world.until('all replicas have caught up', () => world.settled('the status', isClusterHealthy(world)))
    await world.until('there are three replicas', async () => (await partition()).copies.length === 3)
    await world.pass(1000)
    const left = ['one', 'two', 'three', 'four', 'five']
    const puts = new Map(left.map((value) => [value, 'stored' as const]))
    expect(await requireKept(world, { topic: 'trips', puts, gets: [], getsLost: 0 })).toEqual(left)
  },
)

test('a replica that moves or restarts does not restore a watermark from before a rescue', async () => {
  const { world, fill, partition, rescue, nodesOf, lose } = await begin(5, 1, 2)
  const [leader, other, late] = await nodesOf()
  await fill('one', 'two')
  await world.pass(2000)
  lose(late)
  await world.pass(4000)
  await fill('lost', 'lost too', 'and this')
  await world.pass(2000)
  // No power loss, so that the leader's watermark survives.
  world.kill(leader, false)
  lose(other)
  world.start(late)
  await world.pass(8000)
  await rescue('trips', 2)
  for (const node of [leader, other]) world.start(node)
  await world.until('all replicas have caught up', () => world.settled('the status', isClusterHealthy(world)))
  await world.until('it is a replica again', async () => (await partition()).copies.includes(leader.id))
  await world.moveAll('trips/0', 1)
  await world.pass(1000)
  const status = () => world.settled('the status', leader.node!.parts.reads.methods.copyHere('trips/0'))
  expect(await status()).toMatchObject({ next: 2, acknowledged: 2 })
  leader.program!.killThread(leader.program!.threads[0])
  await world.pass(1000)
  expect(await status()).toMatchObject({ next: 2, acknowledged: 2 })
})

test('a topic whose files are lost on two nodes is rescued from the third without data loss', async () => {
  const { world, ask, fill, partition, rescue, nodesOf } = await begin(3)
  await fill('one', 'two')
  await world.pass(2000)
  const [leader, other, last] = (await nodesOf()) as [WorldNode, WorldNode, WorldNode]
  for (const node of [leader, other]) {
    world.kill(node, false)
    for (const name of ['trips', '.partitions'])
      node.disk.calmly(() => node.disk.removeTree(`/data/node-${node.id}/${name}`))
  }
  for (const node of [leader, other]) world.start(node)
  await world.pass(20_000)
  expect((await partition()).next).toBe(null)
  const plan = { node: last.id, end: 2, acknowledged: 2, silent: [], damaged: expect.arrayContaining([leader.id]) }
  expect(await rescue('trips', null)).toMatchObject(plan)
  await rescue('trips', 2)
  await fill('three')
  for (const value of ['one', 'two', 'three']) expect(await ask('GET trips')).toBe(`OK ${value}`)
  await world.until('all replicas have caught up', () => world.settled('the status', isClusterHealthy(world)))
})

test.each([1, 2, 3, 6])(
  'a rescue right after that of the cursors waits for their coordinator (seed %i)',
  async (seed) => {
    const { world, ask, fill, partition, rescue } = await begin(3, seed)
    await fill('one', 'two')
    expect(await ask('GET trips')).toBe('OK one')
    await world.pass(2000)
    const leaders = [(await partition()).holder, (await partition('__cursors')).holder]
    const survivor = world.nodes.find(({ id }) => !leaders.includes(id))
    const damaged = world.nodes.filter((node) => node !== survivor)
    for (const node of damaged) {
      world.kill(node, false)
      for (const name of ['trips', '__cursors', '.partitions'])
        node.disk.calmly(() => node.disk.removeTree(`/data/node-${node.id}/${name}`))
    }
    for (const node of damaged) world.start(node)
    await world.pass(20_000)
    await rescue('__cursors', (await rescue('__cursors', null)).end)
    await rescue('trips', 2)
    await fill('three')
    for (const value of ['two', 'three']) expect(await ask('GET trips')).toBe(`OK ${value}`)
  },
)
