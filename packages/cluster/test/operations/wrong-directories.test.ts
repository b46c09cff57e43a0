import { expect, test } from 'vitest'
import { readIdentity } from '#cluster/node/membership/identity.js'
import { SimulatedDisk } from '../../../core/test/support/simulated-disk.js'
import { start } from '../world/events.js'
import { quietCluster } from '../world/quiet-cluster.js'
import { RAFT_PORT } from '../world/sockets.js'
import { addressOf, type World, type WorldNode } from '../world/world.js'

const OLDER = /was started from an older copy of its directory/

async function scene() {
  const cluster = await quietCluster(3)
  const { world, ask } = cluster
  // Turn off the invariant checks, which would mistake a copied disk for its original.
  world.rules = undefined
  const requireNew = async (node = world.serving[0]): Promise<void> => {
    const value = `at ${world.clock.nowMs()}`
    expect(await ask(node, `PUT trips ${value}`, 'GET trips')).toEqual(['OK', `OK ${value}`])
  }
  return { ...cluster, requireNew }
}

/** Starts the node once from `disk`, and resolves to the reason why it exited. */
async function exitReasonOf(world: World, node: WorldNode, disk: SimulatedDisk): Promise<string> {
  Object.assign(node, { disk, isWanted: false, isExcluded: false, isLost: false })
  world.start(node)
  await world.until('it ends', () => node.program === undefined)
  Object.assign(node, { isExcluded: false, isLost: false })
  return node.ending
}

async function restart(world: World, node: WorldNode): Promise<void> {
  start(world, node)
  await world.until('it serves', () => node.node !== undefined)
}

test("a copy of a node's directory from before its last start is refused every time, and the current directory still works", async () => {
  const { world, lines, requireNew } = await scene()
  const node = world.nodes[1]
  world.kill(node, false)
  const older = node.disk.clone()
  await restart(world, node)
  await requireNew()
  world.kill(node, false)
  const current = node.disk
  const since = lines.length
  for (let attempt = 0; attempt < 3; attempt++) expect(await exitReasonOf(world, node, older)).toMatch(OLDER)
  expect(lines.slice(since).filter((line) => line.includes('node 2 is ready'))).toEqual([])
  node.disk = current
  await restart(world, node)
  await requireNew(node)
})

test.each([
  ['a clean stop', (world: World, node: WorldNode) => world.settled('it stops', world.stop(node))],
  ['a minute', (world: World, node: WorldNode) => world.pass(62_000).then(() => world.kill(node, false))],
])('a disk snapshot of a running node is refused as outdated after %s', async (_, end) => {
  const { world, requireNew } = await scene()
  const node = world.nodes[1]
  const snapshot = node.disk.clone()
  await requireNew()
  await end(world, node)
  expect(await exitReasonOf(world, node, snapshot)).toMatch(OLDER)
})

test("a node started from a copy of a running node's directory is refused, and the original keeps running", async () => {
  const { world, requireNew } = await scene()
  const original = world.nodes[1]
  const { program } = original
  const copy: WorldNode = { ...original, host: 99, program: undefined, node: undefined }
  expect(await exitReasonOf(world, copy, original.disk.clone())).toMatch(OLDER)
  await requireNew(original)
  expect(original.program).toBe(program)
})

test('a cold backup of all nodes can be restored, even after an attempt to restore only one node was refused', async () => {
  const { world, ask, requireWell } = await scene()
  await ask(world.nodes[0], 'PUT trips kept')
  for (const node of world.nodes) await world.settled('it stops', world.stop(node))
  const backups = world.nodes.map(({ disk }) => disk.clone())
  for (const node of world.nodes) start(world, node)
  await world.until('all serve', () => world.serving.length === 3)
  await ask(world.nodes[0], 'PUT trips later')
  world.kill(world.nodes[0], false)
  expect(await exitReasonOf(world, world.nodes[0], backups[0])).toMatch(OLDER)
  for (const node of world.nodes) world.kill(node, false)
  for (const node of world.nodes) start(world, Object.assign(node, { disk: backups[node.id - 1] }))
  await world.until('all serve', () => world.serving.length === 3)
  await requireWell()
  expect(await ask(world.nodes[0], 'GET trips', 'GET trips')).toEqual(['OK kept', 'EMPTY'])
})

test.each([false, true])(
  'a node that starts with an existing id and an empty directory is refused (without --join: %s)',
  async (isAlone) => {
    const { world, requireNew } = await scene()
    const [node] = world.nodes
    const { disk } = node
    world.kill(node, false)
    node.isAlone = isAlone
    expect(await exitReasonOf(world, node, new SimulatedDisk())).toMatch(/mount that disk/)
    await restart(world, Object.assign(node, { disk }))
    await requireNew(node)
  },
)

test('a node with an empty directory and a new address contacts its peers before it founds a cluster', async () => {
  const { world } = await scene()
  const [node, peer] = world.nodes
  world.kill(node, false)
  world.move(node)
  node.isAlone = true
  node.flags = { peers: [{ host: addressOf(peer.host), port: RAFT_PORT }] }
  expect(await exitReasonOf(world, node, new SimulatedDisk())).toMatch(/mount that disk/)
})

test('a node that founded a new cluster because its disk was not mounted exits when its peers return, and refuses to restart without the disk', async () => {
  const { world, lines, requireNew } = await scene()
  const [node, ...others] = world.nodes
  const { disk } = node
  for (const each of world.nodes) world.kill(each, true)
  const mountPoint = new SimulatedDisk()
  await restart(world, Object.assign(node, { disk: mountPoint, isAlone: true }))
  node.isWanted = false
  for (const other of others) start(world, other)
  await world.until('it ends', () => node.program === undefined)
  expect(node.ending).toMatch(/mount its disk/)
  const since = lines.length
  node.isAlone = true
  expect(await exitReasonOf(world, node, mountPoint)).toMatch(/mount its disk/)
  expect(lines.slice(since).filter((line) => line.includes('node 1 is ready'))).toEqual([])
  expect(readIdentity(mountPoint, '/data/node-1')!.excluded).toBe('')
  await restart(world, Object.assign(node, { disk }))
  await requireNew(node)
})
