// The world checks every `refresh` that resolves; see `quorum-reads.ts`.

import { afterEach, expect, test, vi } from 'vitest'
import { quietCluster } from './quiet-cluster.js'
import type { World, WorldNode } from './world.js'

afterEach(() => void vi.restoreAllMocks())

const refreshAt = ({ node, program }: WorldNode): Promise<void> =>
  new Promise((resolve) => program!.machine.soon(() => resolve(node!.parts.quorumRead.refresh())))

/** Resolves to whether a round between main threads was enough. */
async function isQuick(world: World, node: WorldNode): Promise<boolean> {
  const refreshes = vi.spyOn(node.node!.parts.metadata, 'refresh').mockClear()
  await world.settled('the refresh', refreshAt(node))
  return refreshes.mock.calls.length === 0
}

/** The Raft leader, and then the others. */
async function byRole(world: World): Promise<WorldNode[]> {
  const { leader } = await world.settled('the status', world.serving[0].node!.status())
  return world.nodes.toSorted((one, other) => Number(other.id === leader) - Number(one.id === leader))
}

function change(world: World, { node, program }: WorldNode, key: string): Promise<boolean> {
  const { metadata } = node!.parts
  const changed = new Promise<boolean>((resolve) =>
    program!.machine.soon(() => resolve(metadata.change({ expected: [[key, 0]], set: [[key, {}]] }))),
  )
  return world.settled('the change', changed)
}

function cut({ net }: World, one: WorldNode, other: WorldNode): void {
  net.cut.add(`${one.host}>${other.host}`).add(`${other.host}>${one.host}`)
}

/** Asserts that the node does not take its metadata for current until `heal` lets it learn the key. */
async function expectToWait(world: World, node: WorldNode, key: string, heal: () => void): Promise<void> {
  const seen = refreshAt(node).then(() => node.node!.parts.metadata.registers.get(key) !== undefined)
  await world.pass(300)
  heal()
  expect(await world.settled('the refresh', seen)).toBe(true)
}

test.each([1, 2, 6])('each of %i idle nodes needs no more than one round', async (count) => {
  const { world } = await quietCluster(count)
  for (const node of world.nodes) expect(await isQuick(world, node)).toBe(true)
})

test('a node that has missed an entry learns of it from the log end of another voter', async () => {
  const { world } = await quietCluster(3)
  const [leader, , late] = await byRole(world)
  late.isHanging = true
  await change(world, leader, 'zone/north')
  await expectToWait(world, late, 'zone/north', () => {
    late.isHanging = false
  })
})

test('two of five nodes that hear only each other cannot check their metadata', async () => {
  const { world } = await quietCluster(5)
  const nodes = await byRole(world)
  const stranded = nodes.splice(1, 2)
  for (const one of stranded) for (const other of nodes) cut(world, one, other)
  await change(world, nodes[0], 'zone/north')
  await expectToWait(world, stranded[0], 'zone/north', () => world.net.cut.clear())
})

test.each(['keeps running', 'restarts'])(
  'a voter reports an entry that it has only acknowledged: it %s',
  async (fate) => {
    const { world } = await quietCluster(3)
    const [leader, witness, late] = await byRole(world)
    // After a silent round, `late` asks `witness` first.
    world.pause(leader)
    const refreshed = refreshAt(late)
    await world.pass(100)
    world.unpause(leader)
    await world.settled('the refresh', refreshed)
    cut(world, leader, late)
    await change(world, leader, 'zone/north')
    cut(world, leader, witness)
    const { links } = late.node!.parts
    if (fate === 'restarts') {
      world.kill(witness, true)
      world.start(witness)
      await world.pass(1000, () => !links.isConnected(witness.id))
      await world.pass(2000, () => links.isConnected(witness.id))
    }
    const rounds = vi.spyOn(links, 'to')
    await expectToWait(world, late, 'zone/north', () => {
      expect(rounds.mock.calls[0]).toEqual([witness.id])
      world.net.cut.clear()
    })
  },
)

test('a node can check its metadata right after its restart', async () => {
  const { world } = await quietCluster(3)
  for (const node of await byRole(world)) {
    world.kill(node, true)
    world.start(node)
    await world.pass(60_000, () => node.node !== undefined)
    for (const each of world.serving) await world.settled('the refresh', refreshAt(each))
  }
})
