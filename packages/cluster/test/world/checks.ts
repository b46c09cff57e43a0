import { pause } from '#cluster/machine.js'
import type { PartitionStatus } from '#cluster/net/calls/node-calls.js'
import { valuesOf } from '#cluster/replication/values.js'
import type { Ledger } from './clients.js'
import type { World, WorldNode } from './world.js'

/** Before a copy that lacks something is read again. */
const AGAIN_MS = 100

interface Wanted {
  /** Of each partition. */
  copiesMin?: number
  /** Members: a node that stands still may serve, and not know that it was removed. */
  nodesMin?: number
  /** What is done about a node that is drained. */
  onDraining?: (node: number) => Promise<unknown>
}

/** Whether all nodes answer, and have everything. */
export async function isWell(world: World, { copiesMin = 1, nodesMin = 1, onDraining }: Wanted = {}): Promise<boolean> {
  const [asked] = world.serving
  const status = await (asked &&
    world
      .at(asked)
      .status()
      .catch(() => undefined))
  if (status === undefined || status.nodes.length < nodesMin) return false
  for (const { id, state } of status.nodes) if (state === 'draining') await onDraining?.(id).catch(() => {})
  const isRemoved = (copy: number): boolean => !status.nodes.some(({ id }) => id === copy)
  const lacks = [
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
  if (lacks.length > 0) world.say(`  node ${asked.id} says that ${lacks.join(', ')}`)
  return lacks.length === 0
}

/**
 * All entries of a topic, as one node's own copy has them. A copy hears a moment later what is committed; and one that finds out only now
 * that it is damaged is fetched anew.
 */
async function entriesOf(world: World, copy: WorldNode, topic: string, next: number): Promise<string[] | undefined> {
  const entries: string[] = []
  const reader = world.program()
  while (entries.length < next) {
    // It was removed a moment ago.
    if (copy.isExcluded || copy.isLost) return undefined
    const batches = await copy.node?.parts.reads.methods.read(`${topic}/0`, entries.length).catch(() => null)
    if (!batches) {
      await pause(reader.machine, AGAIN_MS)
      continue
    }
    const { first, values } = valuesOf(batches)
    for (const value of values.slice(entries.length - first)) entries.push(Buffer.from(value!).toString())
  }
  return entries
}

/** Every copy has the same entries; those that were acknowledged are among them, once and in their order, and no others. */
export async function requireKept(world: World, ledger: Ledger): Promise<string[]> {
  const { topic, puts } = ledger
  let { copies, next }: Pick<PartitionStatus, 'copies' | 'next'> = { copies: [], next: null }
  const acknowledged = [...puts.values()].filter((outcome) => outcome === 'stored').length
  await world.until(`${topic} has a leader with ${acknowledged} acknowledged entries`, async () => {
    const { text, reads } = world.serving[0].node!.parts
    // By `state` a node learns of the newest lease.
    const asked = text.state(topic).then(() => reads.partitionStatus(topic, 0))
    ;({ copies, next } = await world.settled(`the status of ${topic}`, asked))
    // A node that has just been cut off may still answer from an older lease.
    return next !== null && next >= acknowledged
  })
  const reads = copies.map((copy) => entriesOf(world, world.nodes[copy - 1], topic, next!))
  const all = await world.settled(`all copies of ${topic} give all entries`, Promise.all(reads))
  const [entries, ...others] = all.filter((read) => read !== undefined)
  for (const [index, other] of others.entries()) {
    const at = other.findIndex((value, place) => value !== entries[place])
    if (at !== -1)
      throw new Error(
        `${topic} has ${entries[at]} at ${at} on node ${copies[0]}, and ${other[at]} on ${copies[index + 1]}`,
      )
  }
  const places = new Map<string, number>()
  for (const [place, value] of entries.entries()) {
    if (places.has(value)) throw new Error(`${topic} has ${value} twice, at ${places.get(value)} and ${place}`)
    if (!puts.has(value)) throw new Error(`${topic} has ${value}, which nobody sent`)
    places.set(value, place)
  }
  const last = new Map<string, number>()
  for (const [value, outcome] of puts) {
    const place = places.get(value)
    if (place === undefined && outcome === 'stored') throw new Error(`${topic} lacks ${value}, which was acknowledged`)
    if (place !== undefined && outcome === 'refused') throw new Error(`${topic} has ${value}, which was refused`)
    if (place === undefined) continue
    const [connection] = value.split(':')
    if (place < (last.get(connection) ?? 0)) throw new Error(`${topic} has ${value} before what was sent earlier`)
    last.set(connection, place)
  }
  return entries
}

/** Each entry went to one client, and each client got its own in their order. To be asked when nothing is left to get. */
export function requireGivenOnce({ topic, gets, getsLost }: Ledger, entries: readonly string[]): void {
  const places = new Map(entries.map((value, place) => [value, place]))
  const readers = new Map<string, number>()
  const last = new Map<number, number>()
  for (const { value, reader } of gets) {
    const place = places.get(value)
    if (place === undefined) throw new Error(`client ${reader} got ${value}, which ${topic} does not have`)
    if (readers.has(value)) throw new Error(`clients ${readers.get(value)} and ${reader} got ${value} of ${topic}`)
    if (place < (last.get(reader) ?? 0)) throw new Error(`client ${reader} got ${value} of ${topic} behind later ones`)
    readers.set(value, reader)
    last.set(reader, place)
  }
  const missing = entries.filter((value) => !readers.has(value))
  if (missing.length > getsLost)
    throw new Error(
      `nobody got ${missing.length} entries of ${topic} (${missing.slice(0, 5).join(', ')}), and ${getsLost} requests were not answered`,
    )
}
