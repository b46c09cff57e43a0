import { afterEach, expect, test, vi } from 'vitest'
import { Metadata } from '#cluster/controller/metadata.js'
import type { RegisterChange } from '#cluster/metadata/registers.js'
import { clientLinks } from '#cluster/net/calls/ask-cluster.js'
import { ClusterIdentity } from '#cluster/net/cluster-identity.js'
import { Links } from '#cluster/net/links.js'
import { type NodeMessage, PROTOCOL_VERSION } from '#cluster/net/wire/messages.js'
import { NodeMembership } from '#cluster/node/membership/membership.js'
import { quietCluster } from './quiet-cluster.js'
import type { World, WorldNode } from './world.js'

afterEach(() => void vi.restoreAllMocks())

/** Makes these nodes send the greeting of a later release whose oldest supported version is `versionMin`. */
function greetAsLater(ids: ReadonlySet<number>, versionMin: number): void {
  const { hello } = NodeMembership.prototype
  vi.spyOn(NodeMembership.prototype, 'hello').mockImplementation(function (this: NodeMembership) {
    const own = hello.call(this)
    return ids.has(own.node) ? { ...own, version: PROTOCOL_VERSION + 1, versionMin, zone: 'north' } : own
  })
}

/** Adds an unknown field to each message, and follows it with a message of an unknown type. */
function sendUnknownExtras(): void {
  const { send } = Links.prototype
  vi.spyOn(Links.prototype, 'send').mockImplementation(function (this: Links, node, message) {
    const sendAny = (any: object): boolean => send.call(this, node, any as NodeMessage)
    if (!('message' in message)) return sendAny({ ...message, zone: 'north' }) && sendAny({ to: 'zones' })
    const isSent = sendAny({ ...message, message: { ...message.message, zone: 'north' } })
    if (message.to === 'copy') sendAny({ ...message, message: { ...message.message, type: 'zones' } })
    return isSent
  })
}

async function restart(world: World, node: WorldNode): Promise<void> {
  await world.settled('the node has stopped', world.stop(node))
  world.start(node)
}

test('nodes tolerate unknown fields and messages during a rolling upgrade and a rollback', async () => {
  const { world, lines, requireNew, requireWell } = await quietCluster(3)
  const later = new Set<number>()
  greetAsLater(later, PROTOCOL_VERSION)
  sendUnknownExtras()
  const [first, second] = world.nodes
  for (const node of [first, second, first]) {
    if (!later.delete(node.id)) later.add(node.id)
    await restart(world, node)
    await world.until('the node serves', () => node.node !== undefined)
    await requireWell()
    await requireNew(node)
  }
  expect(lines.join('\n')).not.toContain('refuses')
})

test('a node of an incompatible later release is refused, and can be rolled back', async () => {
  const { world, lines, requireNew, requireWell } = await quietCluster(3)
  const [first, , last] = world.nodes
  const later = new Set([last.id])
  greetAsLater(later, PROTOCOL_VERSION + 1)
  await restart(world, last)
  await world.pass(5000)
  await requireNew(first)
  for (const { id } of world.nodes)
    expect(lines.join('\n')).toMatch(new RegExp(`node ${id}: .* do not understand each other; upgrade one release`))
  later.clear()
  world.kill(last, false)
  world.start(last)
  await world.until('the node serves', () => last.node !== undefined)
  await requireWell()
})

test('a node refuses an unknown call, and ignores an unknown field', async () => {
  const { world } = await quietCluster(1)
  const node = world.at(world.nodes[0]) as unknown as Record<string, (...args: unknown[]) => Promise<unknown>>
  await expect(world.settled('the answer', node['zones']())).rejects.toMatchObject({ code: 'UNKNOWN_MESSAGE' })
  await expect(world.settled('the answer', node['nodes']('north'))).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  const places = { 1: { generation: 1, host: '10.0.0.1', port: 6000, zone: 'north' } }
  const atRaftPort = clientLinks(world.program().machine, new ClusterIdentity()).at({ host: '10.0.0.1', port: 6000 })
  expect(await world.settled('the answer', atRaftPort.places(places))).toHaveProperty('1')
})

test("unknown registers, fields and settings survive a node's changes, snapshots and restarts", async () => {
  const refreshes = vi.spyOn(Metadata.prototype, 'refresh')
  const metadata = (): Metadata => refreshes.mock.contexts.at(-1) as Metadata
  const valueAt = (key: string): object => metadata().registers.get(key)?.value as object
  const { world, requireNew, ask } = await quietCluster(1, { entriesMax: 2 })
  const [node] = world.nodes
  const set: RegisterChange['set'] = [
    ['zone/north', { nodes: [1] }],
    ['topic/trips', { ...valueAt('topic/trips'), zone: 'north', settings: { codec: 'utf8', tier: 'cold' } }],
  ]
  const expected = set.map(([key]): [string, number] => [key, metadata().registers.versionOf(key)])
  await world.settled('it is decided', metadata().change({ expected, set }))
  await world.settled('a setting is changed', world.at(node).openTopic('trips', { segmentEntries: 77 }))
  for (let topic = 0; topic < 4; topic++) await ask(node, `REGISTER topic-${topic}`)
  await restart(world, node)
  await world.until('the node serves', () => node.node !== undefined)
  await requireNew()
  expect(valueAt('zone/north')).toEqual({ nodes: [1] })
  expect(valueAt('topic/trips')).toMatchObject({ zone: 'north', settings: { tier: 'cold', segmentEntries: 77 } })
})
