import { KNOWN_FEATURES, WalrusError } from '@walrus-log/core'
import { expect, test } from 'vitest'
import { thisMachine } from '#cluster/machine.js'
import { Catalog, leaseKey, type NodeEntry, nodeKey, topicKey } from '#cluster/metadata/catalog.js'
import { ClusterStarts } from '#cluster/metadata/cluster-starts.js'
import { type RegisterChange, Registers } from '#cluster/metadata/registers.js'
import { clusterAt } from '#cluster/net/calls/ask-cluster.js'
import { Links } from '#cluster/net/links.js'
import { OPENING } from '#cluster/net/wire/binary-protocol.js'
import { PROTOCOL_VERSION } from '#cluster/net/wire/messages.js'
import { ClusterAdminApi, type ClusterAdminApiOptions } from '#cluster/node/api/cluster-admin.js'
import { serve } from '../support/text-connection.js'

interface Setup {
  ids?: readonly number[]
  silent?: readonly number[]
  /** The replicas of the only partition. */
  copies?: readonly number[]
  /** The Raft voters. */
  members?: readonly number[]
  behind?: number[]
}

/** Sets up cluster administration. `before` runs after a change is proposed and before it is decided. */
function begin(
  before: (apply: (change: RegisterChange) => boolean) => void = () => {},
  { ids = [1, 2], silent = [], copies, members = ids, behind = [] }: Setup = {},
) {
  const registers = new Registers()
  const catalog = new Catalog(registers)
  const apply = (change: RegisterChange): boolean => {
    const isEffective = registers.apply(change)
    catalog.update(change.set.map(([key]) => key))
    return isEffective
  }
  const lease = (number: number, copies: readonly number[]): boolean =>
    apply({ set: [[leaseKey('trips/0', number), { holder: copies[0], generation: 1, first: 0, copies }]] })
  if (copies !== undefined) lease(1, copies)
  for (const id of ids) apply({ set: [[nodeKey(id), { isDraining: false, clientHost: 'h' } as NodeEntry]] })
  const change = async (asked: RegisterChange): Promise<boolean> => {
    before(apply)
    return apply(asked)
  }
  const options = {
    machine: thisMachine,
    catalog,
    metadata: { registers, refresh: async () => {}, change, entryOf: () => new Uint8Array() },
    starts: new ClusterStarts(registers, catalog),
    voters: { remove: async () => {} },
    peers: { isAlive: (id: number) => !silent.includes(id) },
    status: async () => ({ leader: 1, members: members.map((id) => ({ id, isVoter: true, context: `h:${id}` })) }),
    reads: { partitionStatus: async () => ({ behind, lags: {} }) },
  }
  const { methods } = new ClusterAdminApi(options as unknown as ClusterAdminApiOptions)
  const addTopic = (): boolean => apply({ set: [[topicKey('trips'), { partitions: 1, copies: 3, createdMs: 1 }]] })
  return { catalog, methods, lease, addTopic }
}

test('removing a node twice succeeds, and removing an unknown node fails', async () => {
  const { catalog, methods } = begin()
  await methods.remove(2)
  await methods.remove(2)
  expect([...catalog.nodes.keys()]).toEqual([1])
  await expect(methods.remove(7)).rejects.toThrow('there is no node 7 in this cluster; it has 1')
})

test('a node can be removed or drained even if its metadata entry changes concurrently', async () => {
  for (const operation of ['remove', 'drain'] as const) {
    let changes = 0
    const { catalog, methods } = begin((apply) => {
      if (changes++ === 0) apply({ set: [[nodeKey(2), { isDraining: false, generation: 2 } as NodeEntry]] })
    })
    await methods[operation](2)
    expect(catalog.nodes.get(2)).toEqual(operation === 'remove' ? undefined : { isDraining: true, generation: 2 })
  }
})

test('a node is reported as up only once it has caught up', async () => {
  const { methods, addTopic } = begin(undefined, { ids: [1, 2, 3], silent: [3], behind: [2, 3] })
  addTopic()
  const { hasMajority, nodes } = await methods.status()
  expect(hasMajority).toBe(true)
  expect(nodes.map(({ state }) => state)).toEqual(['up', 'catching up', 'gone'])
})

test('a node without a majority lists the members that are recorded on its own disk', async () => {
  const { methods } = begin(undefined, { ids: [], members: [1, 2, 3], silent: [2, 3] })
  const { hasMajority, nodes } = await methods.status()
  expect(hasMajority).toBe(false)
  expect(nodes.map(({ id, address, state }) => [id, address, state])).toEqual([
    [1, 'h:1', 'up'],
    [2, 'h:2', 'gone'],
    [3, 'h:3', 'gone'],
  ])
})

test('a node cannot be removed if the remaining nodes would have no majority', async () => {
  const { catalog, methods } = begin(undefined, { ids: [1, 2, 3], silent: [3] })
  await expect(methods.remove(2)).rejects.toThrow('1 of the other 2 voters do not answer (3)')
  await methods.remove(3)
  expect([...catalog.nodes.keys()]).toEqual([1, 2])
})

test('a removal waits until every partition can continue without the node, even right after another removal', async () => {
  const setup = { ids: [1, 2, 3, 4, 5], silent: [1], copies: [1, 2, 3] }
  const { catalog, methods, lease } = begin(undefined, setup)
  await expect(methods.remove(2)).rejects.toThrow('too few other nodes with replicas of trips/0 answer')
  await methods.remove(1)
  const removed = methods.remove(2)
  expect(await Promise.race([removed, new Promise((resolve) => setImmediate(resolve, 'waits'))])).toBe('waits')
  lease(2, [2, 3, 4])
  await removed
  expect([...catalog.nodes.keys()]).toEqual([3, 4, 5])
})

test('a removal waits until enough other replicas have caught up', async () => {
  const behind = [3]
  const { catalog, methods } = begin(undefined, { ids: [1, 2, 3], copies: [1, 2, 3], behind })
  const removed = methods.remove(2)
  expect(await Promise.race([removed, new Promise((resolve) => setImmediate(resolve, 'waits'))])).toBe('waits')
  behind.pop()
  await removed
  expect([...catalog.nodes.keys()]).toEqual([1, 3])
})

test('after a timeout, a call that changes the cluster reports an unknown outcome, and a query reports a retryable error', async () => {
  const links = new Links({
    machine: thisMachine,
    hello: () => ({
      version: PROTOCOL_VERSION,
      node: 1,
      generation: 1,
      disk: 'one',
      cluster: 'c',
      features: KNOWN_FEATURES,
    }),
    check: () => undefined,
    onMessage: () => {},
    answer: () => Promise.reject(new WalrusError('ASK_TIMEOUT', 'there is no Raft leader now; retry')),
    onRefused: () => {},
    onGone: () => {},
  })
  const other = { opening: OPENING, accept: (socket: Parameters<Links['accept']>[0]) => links.accept(socket) }
  const { server } = await serve(undefined, { other })
  const anyNode = clusterAt(server)
  await expect(anyNode.remove(7)).rejects.toThrow(
    "UNKNOWN_OUTCOME: node 7 may still be removed (there is no Raft leader now); check 'walrus cluster status'",
  )
  await expect(anyNode.drain(7)).rejects.toThrow('UNKNOWN_OUTCOME: node 7 may still be drained')
  await expect(anyNode.status()).rejects.toThrow('ASK_TIMEOUT: there is no Raft leader now; retry')
  await links.close()
})
