import { expect, onTestFailed, test } from 'vitest'
import type { PartitionStatus } from '#cluster/net/calls/node-calls.js'
import { isWell, requireKept } from './checks.js'
import { Client } from './clients.js'
import { World, type WorldNode } from './world.js'

/** So many nodes, and a topic of which three have copies. */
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
    const { holder, copies } = await partition()
    return [holder, ...copies.filter((copy) => copy !== holder)].map((id) => world.nodes[id - 1]!)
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
  'a topic whose other copies are lost goes on with the last one, where an operator agrees: seed %i',
  async (seed) => {
    const { world, ask, fill, partition, rescue, nodesOf, lose } = await begin(5, seed)
    const [holder, other, late] = (await nodesOf()) as [WorldNode, WorldNode, WorldNode]
    await fill('one', 'two')
    await world.pass(2000)
    await expect(rescue('trips', null)).rejects.toThrow('trips/0 needs no rescue')
    lose(late)
    // No cursor of GET has a copy there.
    await world.pass(4000)
    await fill('lost', 'lost too')
    for (const value of ['one', 'two', 'lost']) expect(await ask('GET trips')).toBe(`OK ${value}`)
    await world.pass(2000)
    lose(holder, other)
    world.start(late)
    await world.pass(20_000)
    expect((await partition()).next).toBe(null)

    // The cursors of GET may have had their copies on the same nodes.
    const cursors = await rescue('__cursors', null).catch(() => undefined)
    if (cursors !== undefined) {
      await expect(rescue('trips', null)).rejects.toThrow(
        '__cursors, which stores the cursors of GET and of consumer groups, is stuck',
      )
      await rescue('__cursors', cursors.end)
    }
    const plan = { node: late.id, end: 2, silent: expect.arrayContaining([holder.id, other.id]) }
    expect(await rescue('trips', null)).toMatchObject(plan)
    await expect(rescue('trips', 3)).rejects.toThrow('the longest reachable replica of trips/0 now ends at 2')
    await world.pass(5000)
    expect((await partition()).next).toBe(null)
    await rescue('trips', 2)
    await fill('three', 'four', 'five')
    for (const value of ['three', 'four', 'five']) expect(await ask('GET trips')).toBe(`OK ${value}`)
    expect(await ask('GET trips')).toBe('EMPTY')

    // Those that were lost come back after all.
    for (const node of [holder, other]) world.start(node)
    await world.until('all copies have caught up', () => world.settled('the status', isWell(world)))
    await world.until('there are three copies', async () => (await partition()).copies.length === 3)
    await world.pass(1000)
    const left = ['one', 'two', 'three', 'four', 'five']
    const puts = new Map(left.map((value) => [value, 'stored' as const]))
    expect(await requireKept(world, { topic: 'trips', puts, gets: [], getsLost: 0 })).toEqual(left)
  },
)

test('a replica that moves or restarts does not recall a watermark that a rescue has given up', async () => {
  const { world, fill, partition, rescue, nodesOf, lose } = await begin(5, 1, 2)
  const [holder, other, late] = await nodesOf()
  await fill('one', 'two')
  await world.pass(2000)
  lose(late)
  await world.pass(4000)
  await fill('lost', 'lost too', 'and this')
  await world.pass(2000)
  // With its power, so that its watermark stays.
  world.kill(holder, false)
  lose(other)
  world.start(late)
  await world.pass(8000)
  await rescue('trips', 2)
  for (const node of [holder, other]) world.start(node)
  await world.until('all replicas have caught up', () => world.settled('the status', isWell(world)))
  await world.until('it is a replica again', async () => (await partition()).copies.includes(holder.id))
  await world.moveAll('trips/0', 1)
  await world.pass(1000)
  const status = () => world.settled('the status', holder.node!.parts.reads.methods.copyHere('trips/0'))
  expect(await status()).toMatchObject({ next: 2, acknowledged: 2 })
  holder.program!.killThread(holder.program!.threads[0])
  await world.pass(1000)
  expect(await status()).toMatchObject({ next: 2, acknowledged: 2 })
})

test('a topic whose files are lost on two nodes goes on with the third one, without a loss', async () => {
  const { world, ask, fill, partition, rescue, nodesOf } = await begin(3)
  await fill('one', 'two')
  await world.pass(2000)
  const [holder, other, last] = (await nodesOf()) as [WorldNode, WorldNode, WorldNode]
  for (const node of [holder, other]) {
    world.kill(node, false)
    for (const name of ['trips', '.partitions'])
      node.disk.calmly(() => node.disk.removeTree(`/data/node-${node.id}/${name}`))
  }
  for (const node of [holder, other]) world.start(node)
  await world.pass(20_000)
  expect((await partition()).next).toBe(null)
  const plan = { node: last.id, end: 2, acknowledged: 2, silent: [], damaged: expect.arrayContaining([holder.id]) }
  expect(await rescue('trips', null)).toMatchObject(plan)
  await rescue('trips', 2)
  await fill('three')
  for (const value of ['one', 'two', 'three']) expect(await ask('GET trips')).toBe(`OK ${value}`)
  await world.until('all copies have caught up', () => world.settled('the status', isWell(world)))
})
