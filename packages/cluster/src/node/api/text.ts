// Executes the text protocol's requests, and forwards them if another node leads the topic.

import { checkName, type Remote, systemErrorCode, WalrusError } from '@walrus-log/core'
import { pause } from '../../machine.js'
import type { ClientBatch, GetResult, NodeCalls } from '../../net/calls/node-calls.js'
import { isEndForgotten, majorityOf, recordCounts } from '../../replication/lease.js'
import { nextValue } from '../../replication/values.js'
import { type Caller, NODE_CALLER } from '../../security/access.js'
import { requireEffectRight } from '../../security/rights.js'
import type { FetchedEntry, NodeMetrics, TextHandler, TopicState } from '../../text/handler.js'
import type { Part, PartDependencies } from '../part.js'
import { CURSORS_PARTITION, isOwnTopic, topicDeletedError } from '../topics.js'
import { type CallGetMember, Gets } from './gets.js'
import { Puts } from './puts.js'
import type { ReadApi } from './reads.js'
import { checkPut } from './validation.js'

export interface TextApiOptions
  extends PartDependencies<'links' | 'catalog' | 'metadata' | 'topics' | 'majority' | 'isAlive' | 'raft'> {
  reads: ReadApi
  /** The local handlers, used if this node is the partition leader. */
  here: Pick<Remote<NodeCalls>, 'append' | 'take'>
}

const RETRY_MS = 50
/** The timeout for a forwarded append. It is longer than the partition leader's own timeout. */
const APPEND_MS = 12_000

export class TextApi implements TextHandler, Part {
  readonly #options: TextApiOptions
  readonly #puts = new Map<string, Puts>()
  readonly #gets = new Map<string, Gets>()
  isClosed = false

  constructor(options: TextApiOptions) {
    this.#options = options
  }

  async register(topic: string, caller: Caller = NODE_CALLER): Promise<void> {
    if (isOwnTopic(topic))
      throw new WalrusError('INVALID_ARGUMENT', `${topic} is the cluster's own topic; choose another name`)
    checkName('topic', topic)
    await this.#options.topics.ensure(topic, this.#options.majority.signal, () =>
      requireEffectRight(caller, topic, { does: 'create' }),
    )
  }

  async put(topic: string, payload: Uint8Array, signal: AbortSignal): Promise<void> {
    const { catalog, majority } = this.#options
    const required = this.#require(topic)
    if (required !== undefined) await required
    const partition = catalog.keyOf(topic, 0)
    if (!this.#puts.has(partition)) this.#requireUsable(topic)
    checkPut(catalog, topic, payload)
    if (majority.isMissing && this.#isStuck(partition)) throw majority.signal.reason
    await this.putsOf(partition).put(payload, signal)
  }

  /** Whether too few of the partition's replicas are alive to commit. */
  #isStuck(partition: string): boolean {
    const { copies } = this.#options.reads.leaseOf(partition)
    return copies.filter(this.#options.isAlive).length < majorityOf(copies)
  }

  #require(topic: string): Promise<void> | undefined {
    if (isOwnTopic(topic)) throw new WalrusError('UNKNOWN_TOPIC', `unknown topic ${topic}`)
    return this.#options.topics.require(topic, this.#options.majority.signal)
  }

  putsOf(partition: string): Puts {
    let puts = this.#puts.get(partition)
    if (puts === undefined) {
      this.#requireOpen()
      const append = (batch: ClientBatch): Promise<number> => this.#append(partition, batch)
      puts = new Puts({ machine: this.#options.machine, append })
      this.#puts.set(partition, puts)
    }
    return puts
  }

  /** Appends at the leader of the newest lease that this node knows. */
  async #append(partition: string, batch: ClientBatch): Promise<number> {
    const { node, links, here } = this.#options
    const { holder: leader } = this.#options.reads.leaseOf(partition)
    return (leader === node ? here : links.to(leader, APPEND_MS, true)).append(partition, batch)
  }

  leased(partition: string): void {
    this.#puts.get(partition)?.leased()
  }

  /** Rejects the pending requests for deleted topics. */
  dropDeleted(): void {
    const { catalog } = this.#options
    for (const waiting of [this.#puts, this.#gets]) {
      for (const [partition, requests] of waiting) {
        if (!catalog.isDeleted(partition)) continue
        requests.close(topicDeletedError(partition))
        waiting.delete(partition)
      }
    }
  }

  async get(topic: string, signal: AbortSignal): Promise<Uint8Array | undefined> {
    const { machine, catalog, majority } = this.#options
    // Without a majority, only new requests fail. Pending ones continue, because the cursor may already have moved for them.
    majority.signal.throwIfAborted()
    await this.#require(topic)
    const partition = catalog.keyOf(topic, 0)
    let gets = this.#gets.get(partition)
    if (gets === undefined) {
      this.#requireUsable(topic)
      const take: CallGetMember = (request, count, number) =>
        this.#take(catalog.keyOf(topic, number), request, count).catch((error) => {
          // A coordinator of 0.9.0 knows only the first partition. If the topic is gone, the request for that one finds out.
          if (number > 0 && systemErrorCode(error) === 'UNKNOWN_TOPIC') return null
          throw error
        })
      gets = new Gets(machine, take, () => catalog.topics.get(topic)?.partitions ?? 1)
      this.#gets.set(partition, gets)
    }
    return gets.next(signal)
  }

  /** Takes entries from the partition's `GET` member, which runs on the group coordinator. */
  async #take(partition: string, request: number, count: number): Promise<GetResult> {
    const { node, generation, topics, links, here } = this.#options
    await topics.ensureCursors()
    const { holder: leader, number: lease } = this.#options.reads.leaseOf(CURSORS_PARTITION)
    return (leader === node ? here : links.to(leader)).take(partition, { node, generation, request, count, lease })
  }

  async fetch(topic: string, number: number, offset: number, signal: AbortSignal): Promise<FetchedEntry | undefined> {
    await this.#require(topic)
    const partition = this.#options.catalog.keyOf(topic, 0)
    const chain = this.#options.catalog.chains.get(partition)
    // If the lease had no entries and was pruned, use the next lease, which begins at the same offset.
    const lease = chain?.[chain.findLastIndex((earlier) => earlier.number < number) + 1]
    if (lease === undefined || number < chain![0].number) return undefined
    if (lease.number !== number && isEndForgotten(chain!, number)) {
      const message = `the entries of segment ${number} of ${topic} are trimmed; STATE lists the remaining segments`
      throw new WalrusError('OFFSET_OUT_OF_RANGE', message)
    }
    for (let at = lease.first + offset; ;) {
      try {
        if (at >= (await this.#options.reads.endOf(partition, at + 1))) return undefined
        const read = await this.#options.reads.read(partition, at)
        const payload = read.values[at - read.first]
        if (payload !== undefined) return { next: at - lease.first + 1, payload }
        // The offset may fall in a gap, so continue from the next record.
        at = nextValue(read, at)
      } catch (error) {
        if (systemErrorCode(error) !== 'ASK_TIMEOUT' || signal.aborted) throw error
        await pause(this.#options.machine, RETRY_MS)
        this.#requireOpen()
      }
    }
  }

  async state(topic: string): Promise<TopicState> {
    await this.#require(topic)
    await this.#refreshIfPossible()
    const partition = this.#options.catalog.keyOf(topic, 0)
    const last = this.#options.reads.leaseOf(partition)
    const chain = this.#options.catalog.chains.get(partition)!
    return {
      current_segment: last.number,
      leader_node: last.holder,
      last_sealed_entry_offset: last.first,
      sealed_segments: Object.fromEntries(recordCounts(chain).map((count, index) => [chain[index].number, count])),
      segment_leaders: Object.fromEntries(chain.map(({ number, holder: leader }) => [number, leader])),
    }
  }

  /** Refreshes the metadata. Without a majority, falls back to the local copy. */
  async #refreshIfPossible(): Promise<void> {
    const { metadata, majority } = this.#options
    await metadata.refresh(majority.signal).catch((error) => {
      if (!majority.isMissing) throw error
    })
  }

  async metrics(): Promise<NodeMetrics> {
    const { id, role, term, leader, lastIndex, applied, members, matches } = await this.#options.raft.ask.status()
    const states = { leader: 'Leader', candidate: 'Candidate', follower: 'Follower', learner: 'Learner' } as const
    const voters = members.filter(({ isVoter }) => isVoter)
    return {
      id,
      state: states[role],
      current_term: term,
      current_leader: leader === 0 ? null : leader,
      last_log_index: lastIndex,
      last_applied: { index: applied },
      membership_config: {
        membership: {
          configs: [voters.map((member) => member.id)],
          nodes: Object.fromEntries(members.map((member) => [member.id, { addr: member.context }])),
        },
      },
      replication: Object.fromEntries(matches.map(([member, index]) => [member, { index }])),
      ...(this.#options.catalog.hasShrunkToOne && { is_last: true }),
    }
  }

  #requireUsable(topic: string): void {
    this.#requireOpen()
    // Reject an invalid name even if an earlier version accepted it, because such a topic has no files on any node.
    checkName('topic', topic)
    this.#options.reads.leaseOf(this.#options.catalog.keyOf(topic, 0))
  }

  #requireOpen(): void {
    if (this.isClosed) throw new WalrusError('CLOSED', 'this node is closing; try another node')
  }

  close(): void {
    this.isClosed = true
    for (const waiting of [this.#puts, this.#gets]) {
      for (const requests of waiting.values()) requests.close()
      waiting.clear()
    }
  }
}
