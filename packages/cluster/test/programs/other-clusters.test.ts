import { expect, test } from 'vitest'
import { ClusterDestination } from '#cluster/client/cluster-destination.js'
import { clusterAt, requireSameCluster } from '#cluster/net/calls/ask-cluster.js'
import { ClusterIdentity } from '#cluster/net/cluster-identity.js'
import type { WorldNode } from '../world/world.js'
import { append } from './connected-program.js'
import { clientAddress, networkScene } from './network-scene.js'

const NAMES_BOTH =
  /10\.0\.0\.\d+:8080 belongs to another cluster \([0-9a-f]{16}\), and this client uses cluster [0-9a-f]{16}/

/** Two single-node clusters. Both nodes have the id 1. */
async function twoClusters(flagsOf: (own: WorldNode) => WorldNode['flags'] = () => ({})) {
  const scene = await networkScene(1, 3000)
  const { world, leader: own, done } = scene
  const other = world.add(true, { id: 1, flags: flagsOf(own) })
  await world.until('the other cluster serves', () => other.node !== undefined)
  const topicsOf = async (node: WorldNode): Promise<string[]> =>
    (await done(world.at(node).topicConfigs())).map(({ name }) => name)
  /** The two nodes exchange their addresses. */
  const swap = async (): Promise<void> => {
    for (const node of [own, other]) world.kill(node, false)
    ;[own.host, other.host] = [other.host, own.host]
    for (const node of [own, other]) {
      node.isAlone = true
      world.start(node)
    }
    await world.until('both serve', () => own.node !== undefined && other.node !== undefined)
  }
  return { ...scene, own, other, topicsOf, swap }
}

test('a client does not follow an advertised address into another cluster', async () => {
  const { world, own, other, done, topicsOf } = await twoClusters((own) => ({ clientAdvertise: clientAddress(own) }))
  const tunnelled = new ClusterDestination(world.program().machine, [clientAddress(other)], 3000)
  for (const call of [() => tunnelled.deleteTopic('jobs'), () => tunnelled.openTopic('orders', {})])
    await expect(done<unknown>(call())).rejects.toMatchObject({
      code: 'NO_QUORUM',
      message: expect.stringMatching(NAMES_BOTH),
    })
  expect(await topicsOf(own)).toEqual(['jobs'])
})

test("a client refuses another cluster's node at a known address, and recovers when the original node returns", async () => {
  const { client, other, topic, done, topicsOf, swap } = await twoClusters()
  const producer = topic.producer()
  await swap()
  expect(await done(append(producer, 'refused'))).toMatchObject({
    code: 'NO_QUORUM',
    message: expect.stringContaining('leads to another cluster'),
  })
  await expect(done(client.log.topic('orders', {}))).rejects.toThrow(NAMES_BOTH)
  expect(await topicsOf(other)).toEqual([])
  await swap()
  expect(await done(append(producer, 'stored'))).toBe(0)
  expect(client.destination.meetsOtherCluster).toBe(false)
})

test('a restarted forwarding thread finds the cluster after the only seed node has stopped', async () => {
  const { world, done } = await networkScene(3, 3000)
  const [given] = world.nodes
  const { memory } = new ClusterIdentity()
  const start = (): ClusterDestination =>
    new ClusterDestination(world.program().machine, [clientAddress(given)], 30_000, new ClusterIdentity(memory))
  const first = start()
  await done(first.topics())
  await done(first.close())
  await done(world.stop(given))
  expect(await done(start().topics())).toMatchObject([{ name: 'jobs' }])
})

test('a restarted forwarding thread stays bound to the same cluster', async () => {
  const { world, own, done, swap } = await twoClusters()
  const seeds = [clientAddress(own)]
  const { memory } = new ClusterIdentity()
  const start = (): ClusterDestination =>
    new ClusterDestination(world.program().machine, seeds, 3000, new ClusterIdentity(structuredClone(memory)))
  const first = start()
  await done(first.topics())
  await done(first.close())
  await swap()
  await expect(done(start().topics())).rejects.toMatchObject({
    code: 'NOT_CONNECTED',
    message: expect.stringMatching(NAMES_BOTH),
  })
})

test('a command that reconnects for each call rejects any cluster other than the one that answered its first call', async () => {
  const { world, own, done, swap } = await twoClusters()
  const [address, identity, { machine }] = [clientAddress(own), new ClusterIdentity(), world.program()]
  const cluster = clusterAt(address, machine)
  await done(cluster.status())
  await done(requireSameCluster(address, identity, machine))
  await swap()
  await expect(done(cluster.drain(1))).rejects.toThrow(NAMES_BOTH)
  await expect(done(requireSameCluster(address, identity, machine))).rejects.toThrow(NAMES_BOTH)
})

test('a client that only waits for records is notified exactly once if another cluster answers', async () => {
  const { world, own, topic, done, swap } = await twoClusters()
  const [identity, reasons] = [new ClusterIdentity(), [] as string[]]
  identity.onOtherCluster = (reason) => reasons.push(reason)
  const cluster = new ClusterDestination(world.program().machine, [clientAddress(own)], 60_000, identity)
  await done(cluster.topics())
  await swap()
  cluster.ends({ topic: 'jobs', createdMs: topic.config.createdAt, partition: 0 }, 0).catch(() => {})
  await world.pass(20_000)
  expect(reasons).toEqual([expect.stringMatching(NAMES_BOTH)])
})
