import { pause } from '#cluster/machine.js'
import type { PartitionStatus } from '#cluster/net/calls/node-calls.js'
import { valuesOf } from '#cluster/replication/values.js'
import type { Ledger } from './clients.js'
import type { World, WorldNode } from './world.js'

/** The delay before retrying a read from an incomplete replica. */
const RETRY_MS = 100

interface Wanted {
  /** Replicas per partition. */
  copiesMin?: number
  /** The minimum number of members. This counts members, not serving nodes, because a frozen node may not know that it was removed. */
  nodesMin?: number
  /** Called for each node that is draining. */
  onDraining?: (node: number) => Promise<unknown>
}

/** Whether all nodes are up and all replicas have caught up. */
export async function isClusterHealthy(
  world: World,
  { copiesMin = 1, nodesMin = 1, onDraining }: Wanted = {},
): Promise<boolean> {
  const [asked] = world.serving
  const status = await (asked &&
    world
      .at(asked)
      .status()
      .catch(() => undefined))
  if (status === undefined || status.nodes.length < nodesMin) return false
  for (const { id, state } of status.nodes) if (state === 'draining') await onDraining?.(id).catch(() => {})
  const isRemoved = (replica: number): boolean => !status.nodes.some(({ id }) => id === replica)
  const problems = [
    ...status.nodes.filter(({ state }) => state !== 'up').map(({ id, state }) => `node ${id} is ${state}`),
    ...status.topics.flatMap(({ name, partitions }) =>
      partitions
        .filter(
          ({ next, behind, copies }) =>
            next === null || behind.length > 0 || copies.length < copiesMin || copies.some(isRemoved),
        )
        .map((partition) => `${name} is ${JSON.stringify(partition)}`),
    ),
  ]
  if (problems.length > 0) world.say(`  node ${asked.id} says that ${problems.join(', ')}`)
  return problems.length === 0
}

/**
 * Reads all entries of a topic from one node's own replica. Reads are retried, because a follower learns of commits with a delay, and a
 * replica that turns out to be corrupt is refilled.
 */
async function entriesOf(world: World, replica: WorldNode, topic: string, next: number): Promise<string[] | undefined> {
  const entries: string[] = []
  const reader = world.program()
  while (entries.length < next) {
    // Give up if the node has just been removed.
    if (replica.isExcluded || replica.isLost) return undefined
    const batches = await replica.node?.parts.reads.methods.read(`${topic}/0`, entries.length).catch(() => null)
    if (!batches) {
      await pause(reader.machine, RETRY_MS)
      continue
    }
    const { first, values } = valuesOf(batches)
    for (const value of values.slice(entries.length - first)) entries.push(Buffer.from(value!).toString())
  }
  return entries
}

/** Asserts that all replicas have the same entries: every acknowledged entry once and in order, and no entry that was refused or never sent. */
export async function requireKept(world: World, ledger: Ledger): Promise<string[]> {
  const { topic, puts } = ledger
  let { copies, next }: Pick<PartitionStatus, 'copies' | 'next'> = { copies: [], next: null }
  const acknowledged = [...puts.values()].filter((outcome) => outcome === 'stored').length
  await world.until(`${topic} has a leader with ${acknowledged} acknowledged entries`, async () => {
    const { text, reads } = world.serving[0].node!.parts
    // `state` makes the node learn the newest lease.
    const asked = text.state(topic).then(() => reads.partitionStatus(topic, 0))
    ;({ copies, next } = await world.settled(`the status of ${topic}`, asked))
    // Ask again if the end is too low, because a node that has just been cut off may still answer from an older lease.
    return next !== null && next >= acknowledged
  })
  const reads = copies.map((replica) => entriesOf(world, world.nodes[replica - 1], topic, next!))
  const all = await world.settled(`all replicas of ${topic} return all entries`, Promise.all(reads))
  const [entries, ...others] = all.filter((read) => read !== undefined)
  for (const [index, other] of others.entries()) {
    const at = other.findIndex((value, offset) => value !== entries[offset])
    if (at !== -1)
      throw new Error(
        `${topic} has ${entries[at]} at ${at} on node ${copies[0]}, and ${other[at]} on ${copies[index + 1]}`,
      )
  }
  const offsets = new Map<string, number>()
  for (const [offset, value] of entries.entries()) {
    if (offsets.has(value)) throw new Error(`${topic} has ${value} twice, at ${offsets.get(value)} and ${offset}`)
    if (!puts.has(value)) throw new Error(`${topic} has ${value}, which was never sent`)
    offsets.set(value, offset)
  }
  const last = new Map<string, number>()
  for (const [value, outcome] of puts) {
    const offset = offsets.get(value)
    if (offset === undefined && outcome === 'stored') throw new Error(`${topic} lacks ${value}, which was acknowledged`)
    if (offset !== undefined && outcome === 'refused') throw new Error(`${topic} has ${value}, which was refused`)
    if (offset === undefined) continue
    const [connection] = value.split(':')
    if (offset < (last.get(connection) ?? 0))
      throw new Error(`${topic} has ${value} before an entry that was sent earlier`)
    last.set(connection, offset)
  }
  return entries
}

/** Asserts that each entry was delivered to one client, in order. Call after the topic is drained. */
export function requireDeliveredOnce({ topic, gets, getsLost }: Ledger, entries: readonly string[]): void {
  const offsets = new Map(entries.map((value, offset) => [value, offset]))
  const readers = new Map<string, number>()
  const last = new Map<number, number>()
  for (const { value, reader } of gets) {
    const offset = offsets.get(value)
    if (offset === undefined) throw new Error(`client ${reader} got ${value}, which ${topic} does not have`)
    if (readers.has(value)) throw new Error(`clients ${readers.get(value)} and ${reader} got ${value} of ${topic}`)
    if (offset < (last.get(reader) ?? 0))
      throw new Error(`client ${reader} got ${value} of ${topic} after later entries`)
    readers.set(value, reader)
    last.set(reader, offset)
  }
  const missing = entries.filter((value) => !readers.has(value))
  if (missing.length > getsLost)
    throw new Error(
      `${missing.length} entries of ${topic} were never delivered (${missing.slice(0, 5).join(', ')}), but only ${getsLost} requests went unanswered`,
    )
}
