import type { ClusterStatus } from '#cluster/net/calls/node-calls.js'
import { isWell } from './checks.js'
import { Client, newLedger, Traffic } from './clients.js'
import type { Ways } from './program.js'
import { Rules } from './rules.js'
import { World, type WorldNode } from './world.js'

/** Nodes that have just joined, and have the topic `trips` with an entry that was given out. No client is at work. */
export async function joinedCluster(count: number, ways: Partial<Ways> = {}) {
  const lines: string[] = []
  const world = new World(1, (line) => lines.push(line))
  Object.assign(world.ways, ways)
  world.rules = new Rules()
  while (world.nodes.length < count) world.add()
  await world.until('all nodes serve', () => world.serving.length === count)
  const traffic = new Traffic(world, newLedger('trips'))
  const requireNew = (node?: WorldNode): Promise<void> => world.settled('a new entry is given', traffic.pass(node))
  const requireWell = (): Promise<void> => world.until('all is well', () => world.settled('the status', isWell(world)))
  const ask = (node: WorldNode, ...requests: string[]): Promise<unknown[]> => {
    const client = new Client(world, node)
    return world.settled(requests[0], Promise.all(requests.map((request) => client.ask(request))))
  }
  const statusAt = (node: WorldNode): Promise<ClusterStatus> => world.settled('the status', world.at(node).status())
  const holderOf = async (topic: string): Promise<WorldNode> => {
    const { topics } = await statusAt(world.serving[0])
    return world.nodes[topics.find(({ name }) => name === topic)!.partitions[0].holder - 1]
  }
  await requireNew()
  await requireWell()
  return { world, lines, requireNew, requireWell, ask, statusAt, holderOf }
}

/** The same a while later. Until nodes that have just joined hear each other, they may take each other's leases. */
export async function quietCluster(count: number, ways: Partial<Ways> = {}) {
  const cluster = await joinedCluster(count, ways)
  await cluster.world.pass(2000)
  return cluster
}
