import { CURSOR_TOPIC, KNOWN_FEATURES, type RecordedFeature } from '@walrus-log/core'
import { expect, test } from 'vitest'
import { nodeKey, topicKey } from '#cluster/metadata/catalog.js'
import { useFeature } from '#cluster/node/features.js'
import { readIdentity, writeIdentity } from '#cluster/node/membership/identity.js'
import { hasEnoughSeeds, runSeeds } from '../../../core/test/simulation/run-seeds.js'
import { SimulatedDisk } from '../../../core/test/support/simulated-disk.js'
import { OlderBuildStory, withOlderBuilds } from './older-build-story.js'
import { quietCluster } from './quiet-cluster.js'
import { maybeSecured, runStory } from './run-story.js'
import type { World, WorldNode } from './world.js'

const use = (world: World, { node }: WorldNode, feature: RecordedFeature): Promise<void> =>
  world.settled(`${feature} are used`, useFeature(node!.parts, feature))

async function restart(world: World, node: WorldNode): Promise<void> {
  world.kill(node, false)
  world.start(node)
  await world.pass(5000)
}

test('nodes that return with an older build, under faults, never serve without a feature in use', {
  tags: 'deep',
}, async () => {
  const { failed, counts } = await runSeeds(
    { from: 1, seeds: 8, only: 'older-builds' },
    async (seed, counts, trace) => {
      await runStory((say) => maybeSecured(seed, new OlderBuildStory(seed, say)), counts, trace)
    },
  )
  expect(failed).toEqual([])
  if (hasEnoughSeeds(counts, 8)) expect(counts.faults.get('(older builds refused)')).toBeGreaterThan(0)
})

test('an older node delays the first use of a feature, and is refused afterwards without holding anything up', () =>
  withOlderBuilds(async (older) => {
    const { world, lines, requireNew, requireWell, statusAt } = await quietCluster(3)
    const [first, , last] = world.nodes
    older.add(last.id)
    await restart(world, last)
    for (const feature of ['transactions', 'jobs', 'paused-groups'] as const) {
      const message = expect.stringMatching(/need all nodes to run walrus 0.5.0 or later; upgrade or remove node 3$/)
      await expect(use(world, first, feature)).rejects.toMatchObject({ code: 'UNKNOWN_MESSAGE', message })
    }
    await use(world, first, 'deleted-groups')
    expect(await statusAt(first)).toMatchObject({ features: ['deleted-groups'] })

    older.clear()
    await restart(world, last)
    await use(world, first, 'transactions')
    older.add(last.id)
    await restart(world, last)
    expect(last.node).toBeUndefined()
    expect(lines.join('\n')).toMatch(/node 3: .* the release of node 3 lacks \(transactions\); upgrade it/)
    expect((await statusAt(first)).nodes[2]).toMatchObject({ state: 'gone', missingFeatures: ['transactions'] })
    await use(world, first, 'transactions')
    await requireNew(first)

    older.clear()
    await restart(world, last)
    await requireWell()
    expect((await statusAt(first)).nodes[2]).not.toHaveProperty('missingFeatures')
  }))

test('a node ends when its cluster begins to use a feature of a later release, and does not start again', async () => {
  const { world, lines } = await quietCluster(1)
  const [node] = world.nodes
  const { catalog, metadata } = node.node!.parts
  const [key, entry] = [topicKey(CURSOR_TOPIC), catalog.topics.get(CURSOR_TOPIC)!]
  const later = { ...entry, settings: { ...entry.settings, features: ['teleports'] } }
  metadata.change({ expected: [[key, metadata.registers.versionOf(key)]], set: [[key, later]] }).catch(() => {})
  await world.pass(5000)
  const endings = lines.filter((line) => / node 1 ends: FORMAT_VERSION.* this release lacks \(teleports\)/.test(line))
  expect(endings.length).toBeGreaterThan(1)
  expect(node.node).toBeUndefined()
})

test('a node that is older than 0.9.0 is refused, and the other nodes say why', () =>
  withOlderBuilds(
    async (older) => {
      const { world, lines, requireNew, requireWell } = await quietCluster(3)
      const [first, , last] = world.nodes
      older.add(last.id)
      await restart(world, last)
      expect(last.node).toBeUndefined()
      expect(lines.join('\n')).toMatch(
        /node 1: .*node 3 is older than walrus 0.9.0.*; upgrade all nodes to 0.9.0 first/,
      )
      await requireNew(first)

      older.clear()
      await restart(world, last)
      await requireWell()
    },
    KNOWN_FEATURES.filter((name) => name !== 'buffers'),
  ))

test.each([
  ['0.5.0', undefined],
  ['0.8.0', KNOWN_FEATURES.filter((name) => name !== 'buffers')],
])('the entry of a node that has been down since %s delays no feature', async (_, features) => {
  const { world, statusAt } = await quietCluster(3)
  const [first, , last] = world.nodes
  world.kill(last, false)
  await world.pass(5000)
  const { catalog, metadata } = first.node!.parts
  const [key, entry] = [nodeKey(last.id), { ...catalog.nodes.get(last.id), features }]
  const change = metadata.change({ expected: [[key, metadata.registers.versionOf(key)]], set: [[key, entry]] })
  expect(await world.settled('the entry is stored', change)).toBe(true)
  await use(world, first, 'buffers')
  expect(await statusAt(first)).toMatchObject({ features: ['buffers'] })
})

test.each([
  "this node's cluster keeps records in an object store, which this release cannot read; run the newer release again",
  "this node's cluster has pruned its metadata, which this release cannot read; run the newer release again",
  "this node's cluster uses features that this release lacks; run the newer release again",
])('a stored note for older releases does not exclude the node: %s', (excluded) => {
  const disk = new SimulatedDisk()
  disk.makeDirectory('/node')
  const identity = { node: 1, disk: 'a', cluster: 'c', isFounder: true, generation: 1, places: {}, excluded: '' }
  writeIdentity(disk, '/node', { ...identity, excluded })
  expect(readIdentity(disk, '/node')).toEqual(identity)
})
