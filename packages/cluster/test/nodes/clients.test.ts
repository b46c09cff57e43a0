import { expect, onTestFinished, test } from 'vitest'
import { TextConnection } from '../support/text-connection.js'
import { NodeProcesses, until } from './node-processes.js'

/** Tests of the `STATE` reply, which clients of the original Walrus poll before they trust a cluster. */

interface State {
  current_segment: number
  leader_node: number
  last_sealed_entry_offset: number
  sealed_segments: Record<string, number>
  segment_leaders: Record<string, number>
}

interface Metrics {
  current_leader: number | null
  last_log_index: number
  membership_config: { membership: { configs: number[][]; nodes: Record<string, { addr: string }> } }
  replication: Record<string, { index: number }>
}

const IDS = [1, 2, 3]

async function threeNodes(leaseEntries: number) {
  const nodes = new NodeProcesses()
  await nodes.startAll(3, { env: { WALRUS_MAX_SEGMENT_ENTRIES: String(leaseEntries) } })
  const connections = new Map<number, TextConnection>()
  onTestFinished(() => {
    for (const { socket } of connections.values()) socket.destroy()
  })
  const ask = async (id: number, ...requests: string[]): Promise<string[]> => {
    const known = connections.get(id)
    const connection = known ?? new TextConnection(nodes.places.get(id)!.clientPort)
    connections.set(id, connection)
    return connection.ask(...requests)
  }
  const state = async (id: number): Promise<State> => JSON.parse((await ask(id, 'STATE trips'))[0]!)
  return { nodes, ask, state }
}

test('METRICS lists every node as a member, with its metadata replication progress', async () => {
  const { nodes, ask } = await threeNodes(10)
  const metrics = await until('node 1 reports that all nodes have caught up', async () => {
    const found: Metrics = JSON.parse((await ask(1, 'METRICS'))[0]!)
    const { last_log_index: last, replication, membership_config: config } = found
    const [voters] = config.membership.configs
    return voters!.length === 3 && IDS.every((id) => replication[id]!.index >= last) && found
  })
  expect(metrics.membership_config.membership.configs).toEqual([IDS])
  expect(Object.keys(metrics.membership_config.membership.nodes).map(Number)).toEqual(IDS)
  expect(metrics.current_leader).toBe(1)

  // An idle cluster writes no entries, so register a topic to make the dead node lag.
  await nodes.kill(3)
  expect(await ask(1, 'REGISTER trips')).toEqual(['OK'])
  expect(await ask(1, 'REGISTER prod/orders')).toEqual([expect.stringMatching(/^ERR INVALID_ARGUMENT: topic name/)])
  await until('node 2 has the topic, and node 3 has not', async () => {
    const { last_log_index: last, replication }: Metrics = JSON.parse((await ask(1, 'METRICS'))[0]!)
    return replication[2]!.index >= last && replication[3]!.index < last
  })
})

test('the nodes take turns leading the segments as they fill up, and any node can return their entries', async () => {
  const { ask, state } = await threeNodes(10)
  await until('all nodes are voters', async () => {
    const { membership_config: config }: Metrics = JSON.parse((await ask(1, 'METRICS'))[0]!)
    return config.membership.configs[0]!.length === 3
  })
  expect(await ask(1, 'REGISTER trips')).toEqual(['OK'])
  const entries: string[] = []
  const sealed: State['sealed_segments'] = {}
  const leaders = async () => new Set(Object.values((await state(1)).segment_leaders))
  // A lagging replica is skipped when the lease rotates, so more than two rounds may be needed.
  for (let segment = 1; segment <= 6 || (await leaders()).size < IDS.length; segment++) {
    for (let count = 0; count < 10; count++) {
      const entry = `trip ${entries.length}`
      entries.push(entry)
      // No retries are needed: once one node has replied, the others know the result.
      expect(await ask(IDS[entry.length % 3]!, `PUT trips ${entry}`)).toEqual(['OK'])
    }
    await until(`segment ${segment} is sealed`, async () => (await state(1)).current_segment > segment)
    sealed[segment] = 10
  }
  const { current_segment, leader_node, last_sealed_entry_offset, sealed_segments, segment_leaders } = await state(2)
  expect([current_segment, last_sealed_entry_offset]).toEqual([entries.length / 10 + 1, entries.length])
  expect(sealed_segments).toEqual(sealed)
  expect(new Set(Object.values(segment_leaders))).toEqual(new Set(IDS))
  expect(segment_leaders[current_segment]).toBe(leader_node)
  const answers = await ask(2, ...entries.map(() => 'GET trips'), 'GET trips')
  expect(answers).toEqual([...entries.map((entry) => `OK ${entry}`), 'EMPTY'])
})

test('clients of all nodes share one cursor, even when a node is killed', async () => {
  const { nodes, ask } = await threeNodes(1_000_000)
  expect(await ask(2, 'REGISTER trips')).toEqual(['OK'])
  const entries = Array.from({ length: 600 }, (_, number) => `trip ${number}`)
  for (const answer of await ask(3, ...entries.map((entry) => `PUT trips ${entry}`))) expect(answer).toBe('OK')

  const delivered: string[] = []
  const take = async (id: number, count: number): Promise<void> => {
    for (const answer of await ask(id, ...Array(count).fill('GET trips'))) delivered.push(answer.slice('OK '.length))
  }
  await Promise.all(IDS.map((id) => take(id, 100)))
  const all = [...delivered].sort()
  expect(all).toEqual(entries.slice(0, 300).sort())

  // Kill the node that holds the cursor. No entry may be lost or delivered twice.
  const [killed, ...others] = [await nodes.holderOf('__cursors', 1), ...IDS].filter(
    (id, index, ids) => ids.indexOf(id) === index,
  ) as [number, number, number]
  await nodes.kill(killed)
  await until('the remaining entries are delivered', async () => {
    const answers = (await Promise.all(others.map((id) => ask(id, ...Array(20).fill('GET trips'))))).flat()
    for (const answer of answers) if (answer.startsWith('OK ')) delivered.push(answer.slice('OK '.length))
    return answers.includes('EMPTY')
  })
  expect(new Set(delivered).size).toBe(delivered.length)
  expect(delivered).toHaveLength(600)
})
