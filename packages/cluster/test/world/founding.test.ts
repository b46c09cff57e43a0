import { expect, test } from 'vitest'
import { ClusterDestination } from '#cluster/client/cluster-destination.js'
import type { Address } from '#cluster/net/wire/messages.js'
import { prepareFounder, readIdentity } from '#cluster/node/membership/identity.js'
import { SimulatedDisk } from '../../../core/test/support/simulated-disk.js'
import { clientAddress } from '../programs/network-scene.js'
import { quietCluster } from './quiet-cluster.js'
import { RAFT_PORT } from './sockets.js'
import { addressOf, World, type WorldNode } from './world.js'

const joining = (host: number): WorldNode['flags'] => ({
  join: [{ host: addressOf(host), port: RAFT_PORT }],
  peers: [],
})

/** Runs `walrus cluster create` on the disk of a node that is down. */
function prepare(world: World, { id, host, disk }: WorldNode): void {
  prepareFounder(world.program(host, disk).machine, '/data', id)
}

/** The manual's three nodes, each of which names another with `--join`. They start in a random order. */
async function created(seed: number): Promise<World> {
  const world = new World(seed)
  const nodes = [2, 1, 1].map((member) => world.add(false, { flags: joining(member) }))
  for (const node of nodes) world.kill(node, false)
  prepare(world, nodes[0])
  for (const node of nodes) world.clock.after(world.random() * 3000, () => world.start(node))
  await world.until('all nodes serve', () => world.serving.length === 3)
  return world
}

function topicsAt(world: World, seeds: Address[]): Promise<string[]> {
  const client = new ClusterDestination(world.program().machine, seeds, 10_000)
  return world.settled(
    'the client answers',
    client.topics().then((topics) => topics.map(({ name }) => name)),
  )
}

test.each([1, 2, 3])(
  'nodes with --join create one cluster, and none creates another without its disk (seed %i)',
  async (seed) => {
    const world = await created(seed)
    const { nodes } = world
    const disks = nodes.map(({ disk }) => disk)
    const clustersOf = () => nodes.map(({ id, disk }) => readIdentity(disk, `/data/node-${id}`)!.cluster)
    const [cluster] = clustersOf()
    expect(clustersOf()).toEqual([cluster, cluster, cluster])

    for (const node of nodes) world.kill(node, true)
    for (const node of nodes.slice(0, 1 + (seed % 3))) world.start(Object.assign(node, { disk: new SimulatedDisk() }))
    await world.pass(20_000)
    expect(world.serving).toEqual([])
    expect(clustersOf()[0]).toBe('')

    for (const node of nodes) world.kill(node, false)
    for (const node of nodes) world.start(Object.assign(node, { disk: disks[node.id - 1] }))
    await world.until('all nodes serve', () => world.serving.length === 3)
    expect(clustersOf()).toEqual([cluster, cluster, cluster])
  },
)

test('a directory is not prepared if it has a cluster, and a prepared one creates none beside a running one', async () => {
  const world = await created(1)
  const [node] = world.nodes
  world.kill(node, false)
  expect(() => prepare(world, node)).toThrow('already belongs to a cluster')
  Object.assign(node, { disk: new SimulatedDisk(), isWanted: false })
  prepare(world, node)
  world.start(node)
  await world.until('it ends', () => node.program === undefined)
  expect(node.ending).toContain('the other nodes already have one')
})

test('the first member to return after a power failure does not pass for a lone node', async () => {
  const world = await created(1)
  for (const node of world.nodes) world.kill(node, true)
  world.start(world.nodes[0])
  await expect(topicsAt(world, world.nodes.map(clientAddress))).rejects.toMatchObject({ code: 'NOT_CONNECTED' })
})

test('a client does not settle for a node that has founded a cluster on an empty disk', async () => {
  const { world } = await quietCluster(3)
  world.rules = undefined
  const [first, ...others] = world.nodes
  const seeds = world.nodes.map(clientAddress)
  for (const node of world.nodes) world.kill(node, true)
  // At another Raft port, the returning members cannot reach it, so it keeps serving.
  world.start(Object.assign(first, { disk: new SimulatedDisk(), isAlone: true, flags: { raftPort: RAFT_PORT + 1 } }))
  await world.until('it serves', () => first.node !== undefined)
  await expect(topicsAt(world, seeds)).rejects.toMatchObject({
    code: 'INVALID_ARGUMENT',
    message: expect.stringContaining('10.0.0.1:8080 is alone in its cluster'),
  })
  expect(await topicsAt(world, seeds.slice(0, 1))).toEqual([])

  for (const node of others) world.start(Object.assign(node, { flags: { join: [], peers: [] } }))
  await world.until('the others serve', () => world.serving.length === 3)
  expect(await topicsAt(world, seeds)).toContain('trips')
})
