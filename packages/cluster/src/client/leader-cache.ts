// A client's cache of which nodes lead and replicate the partitions of the topics that it uses.

import { WalrusError } from '@walrus-log/core'
import type { Machine } from '../machine.js'
import { partitionKey } from '../metadata/catalog.js'
import { LEADERS_MAX, type Leadership } from '../net/calls/node-calls.js'
import type { NodeConnections } from './node-connections.js'

/** Identifies a partition. `createdMs` is omitted for topics that are never deleted. */
export interface PartitionRef {
  topic: string
  createdMs?: number
  partition: number
}

export interface CachedLeader {
  readonly key: string
  holder: number
  followers: readonly number[]
  /** The lease number; undefined if the leader came from a lookup of the whole topic. */
  lease: number | undefined
}

interface KnownTopic {
  partitions: CachedLeader[]
  asking: Promise<void> | undefined
}

/** The partitions that one `leaders` call will ask about, each with its position in the answer. */
interface Lookup {
  positions: Map<string, number>
  answer: Promise<(Leadership | null)[]>
}

const nameOf = ({ topic, createdMs }: PartitionRef): string => `${topic} ${createdMs}`

/** A topic's leaders are fetched once. After that, only partitions whose calls fail are looked up, in one call per event loop turn. */
export class LeaderCache {
  readonly #machine: Pick<Machine, 'soon'>
  readonly #connections: NodeConnections
  readonly #topics = new Map<string, KnownTopic>()
  readonly #byRef = new WeakMap<PartitionRef, KnownTopic>()
  #lookup: Lookup | undefined

  constructor(machine: Pick<Machine, 'soon'>, connections: NodeConnections) {
    this.#machine = machine
    this.#connections = connections
  }

  /** Returns the cached leader. The lookup is fastest if the caller passes the same `ref` object each time. */
  get(ref: PartitionRef): CachedLeader | undefined {
    return this.#topicOf(ref).partitions[ref.partition]
  }

  /** Drops a deleted topic. Calls in flight keep their leaders through their refs. */
  forget(ref: PartitionRef): void {
    this.#topics.delete(nameOf(ref))
  }

  #topicOf(ref: PartitionRef): KnownTopic {
    let topic = this.#byRef.get(ref)
    if (topic !== undefined) return topic
    const name = nameOf(ref)
    topic = this.#topics.get(name) ?? { partitions: [], asking: undefined }
    this.#topics.set(name, topic)
    this.#byRef.set(ref, topic)
    return topic
  }

  /** Asks one node for the leader. Rejects with `UNKNOWN_TOPIC` if the topic was deleted, or with a denial from the leader's handshake. */
  async refresh(ref: PartitionRef): Promise<CachedLeader> {
    const known = this.get(ref)
    const found = known && (await this.#askLeader(known.key))
    if (!found) {
      const topic = this.#topicOf(ref)
      topic.asking ??= this.#askTopic(ref, topic).finally(() => {
        topic.asking = undefined
      })
      await topic.asking
    }
    const leader = this.get(ref)
    if (leader === undefined)
      throw new WalrusError(
        'ASK_TIMEOUT',
        `the node does not know yet that partition ${ref.partition} of ${ref.topic} was added; retry`,
      )
    // Ignore an answer with an older lease, because a node that is cut off from the cluster keeps reporting an old leader.
    if (found && found.lease >= (leader.lease ?? 0)) {
      leader.holder = found.holder
      leader.followers = found.followers
      leader.lease = found.lease
    }
    if (this.#connections.isRefusedBy(leader.holder)) await this.#connections.requireAdmitted(leader.holder)
    return leader
  }

  async #askLeader(key: string): Promise<Leadership | null> {
    if (this.#lookup === undefined || this.#lookup.positions.size === LEADERS_MAX) {
      const positions = new Map<string, number>()
      this.#lookup = { positions, answer: this.#askLeaders(positions) }
    }
    const { positions, answer } = this.#lookup
    if (!positions.has(key)) positions.set(key, positions.size)
    return (await answer)[positions.get(key)!] ?? null
  }

  async #askLeaders(positions: Lookup['positions']): Promise<(Leadership | null)[]> {
    await new Promise<void>((resolve) => this.#machine.soon(resolve))
    if (this.#lookup?.positions === positions) this.#lookup = undefined
    const found = await this.#connections.askAny((node) => node.leaders([...positions.keys()]))
    await this.#connections.ensureKnown(found.flatMap((one) => one?.holder ?? []))
    return found
  }

  async #askTopic({ topic: name, createdMs }: PartitionRef, topic: KnownTopic): Promise<void> {
    const { id, holders, followers } = await this.#connections.askAny((node) =>
      createdMs === undefined ? node.whereIs(name) : node.whereIs(name, createdMs),
    )
    await this.#connections.ensureKnown(holders)
    topic.partitions = holders.map((leader, partition) => ({
      key: partitionKey(id, partition),
      holder: leader,
      followers: followers[partition],
      lease: undefined,
    }))
  }
}
