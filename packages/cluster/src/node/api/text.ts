// Carries out the text protocol's requests on this node, and forwards them if another node leads the topic.

import { checkName, type Ends, type Remote, systemErrorCode, WalrusError } from '@walrus-log/core'
import type { Metadata } from '../../controller/metadata.js'
import { type Machine, pause } from '../../machine.js'
import type { Catalog, Lease } from '../../metadata/catalog.js'
import type { ClientBatch, NodeCalls, PartitionStatus, Taken } from '../../net/calls/node-calls.js'
import type { Links } from '../../net/links.js'
import type { RaftStatus } from '../../raft/raft.js'
import { isEndForgotten, majorityOf, recordCounts } from '../../replication/lease.js'
import type { ReplicaStatus } from '../../replication/replica-calls.js'
import type { Batches } from '../../replication/storage/replica-log.js'
import { nextValue, noValues, type Values, valuesOf } from '../../replication/values.js'
import { type Caller, NODE_CALLER } from '../../security/access.js'
import { requireEffectRight } from '../../security/rights.js'
import type { FetchedEntry, NodeMetrics, TextHandler, TopicState } from '../../text/handler.js'
import type { Quorum } from '../membership/quorum.js'
import type { Replicas } from '../replicas.js'
import type { Tier } from '../tier/tier.js'
import { CURSORS_PARTITION, isOwnTopic, type Topics, topicDeleted } from '../topics.js'
import { readReplica } from './data.js'
import { Gets } from './gets.js'
import { Puts } from './puts.js'
import { checkPut } from './validation.js'

export interface TextApiOptions {
  machine: Machine
  node: number
  generation: number
  links: Links
  catalog: Catalog
  metadata: Metadata
  topics: Topics
  copies: Replicas
  tier: Tier | undefined
  majority: Quorum
  isAlive: (node: number) => boolean
  /** What this node answers where it is the partition leader. */
  here: () => Pick<Remote<NodeCalls>, 'append' | 'take'>
  status: () => Promise<RaftStatus>
}

const AGAIN_MS = 50
/** Longer than a partition leader keeps a batch waiting. */
const APPEND_MS = 12_000

export class TextApi implements TextHandler {
  readonly #options: TextApiOptions
  readonly #puts = new Map<string, Puts>()
  readonly #gets = new Map<string, Gets>()
  /** Up to where partitions are known to have entries. */
  readonly #ends = new Map<string, number>()
  isClosed = false

  constructor(options: TextApiOptions) {
    this.#options = options
  }

  /** What other nodes ask of this one. */
  readonly methods = {
    copyStatus: (partition: string) => this.#statusHere(partition),
    copyHere: async (partition: string) => (await this.#options.copies.existing(partition))?.ask.status() ?? null,
    read: (partition: string, from: number, bytesMax?: number) => this.#readHere(partition, from, bytesMax),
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

  /** Whether too few of its replicas answer to commit anything. */
  #isStuck(partition: string): boolean {
    const { copies } = this.#leaseOf(partition)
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

  /** At the leader of the newest lease that is known here. */
  async #append(partition: string, batch: ClientBatch): Promise<number> {
    const { node, links, here } = this.#options
    const { holder } = this.#leaseOf(partition)
    return (holder === node ? here() : links.to(holder, APPEND_MS, true)).append(partition, batch)
  }

  #leaseOf(partition: string): Lease {
    const lease = this.#options.catalog.chains.get(partition)?.at(-1)
    if (lease === undefined) throw topicDeleted(partition)
    return lease
  }

  /** The partition has another lease: what was sent to the partition leader before may be lost. */
  leased(partition: string): void {
    this.#puts.get(partition)?.leased()
    // An operator may have given records up.
    this.#ends.delete(partition)
  }

  /** Requests that wait for a topic are told when it is deleted. */
  dropDeleted(): void {
    const { catalog } = this.#options
    for (const waiting of [this.#puts, this.#gets]) {
      for (const [partition, requests] of waiting) {
        if (!catalog.isDeleted(partition)) continue
        requests.close(topicDeleted(partition))
        waiting.delete(partition)
      }
    }
    for (const partition of this.#ends.keys()) if (catalog.isDeleted(partition)) this.#ends.delete(partition)
  }

  async get(topic: string, signal: AbortSignal): Promise<Uint8Array | undefined> {
    const { machine, catalog, majority } = this.#options
    // Those already waiting continue: the cursor may have moved for them.
    majority.signal.throwIfAborted()
    await this.#require(topic)
    const partition = catalog.keyOf(topic, 0)
    let gets = this.#gets.get(partition)
    if (gets === undefined) {
      this.#requireUsable(topic)
      gets = new Gets(machine, (request, count) => this.#take(partition, request, count))
      this.#gets.set(partition, gets)
    }
    return gets.next(signal)
  }

  /** From the member of `GET`, which is where the cursors are kept. */
  async #take(partition: string, request: number, count: number): Promise<Taken> {
    const { node, generation, topics, links, here } = this.#options
    await topics.ensureCursors()
    const { holder, number: lease } = this.#leaseOf(CURSORS_PARTITION)
    return (holder === node ? here() : links.to(holder)).take(partition, { node, generation, request, count, lease })
  }

  /** Up to where there are entries, as of now unless `wanted` are known to be there. */
  async endOf(partition: string, wanted: number): Promise<number> {
    const known = this.#ends.get(partition) ?? 0
    if (known >= wanted) return known
    const { next } = await this.endsOf(partition)
    this.#ends.set(partition, Math.max(next, this.#ends.get(partition) ?? 0))
    return next
  }

  /** Asks the leader that the metadata names after the request arrived: only it knows everything that is committed. */
  async endsOf(partition: string): Promise<Ends> {
    const { metadata, majority } = this.#options
    await metadata.refresh(majority.signal)
    const lease = this.#leaseOf(partition)
    const { first, committed } = await this.at(lease.holder).copyStatus(partition)
    return { first, next: Math.max(committed, lease.first) }
  }

  /** As the leader of the newest lease knows it. */
  async #statusHere(partition: string): Promise<ReplicaStatus> {
    const copy = await this.#options.copies.existing(partition)
    // Its thread may end meanwhile.
    const status = await copy?.ask.status().catch(() => undefined)
    if (status?.isHolding && status.lease === this.#leaseOf(partition).number)
      return this.#options.tier?.status(partition, status) ?? status
    throw new WalrusError('ASK_TIMEOUT', `this node is not the leader of ${partition} now; retry`)
  }

  /** Committed values from an offset on, from this node's replica if that has them. Rejects with `ASK_TIMEOUT` where no replica gives them now. */
  async read(partition: string, from: number, bytesMax?: number): Promise<Values> {
    const { node, catalog } = this.#options
    const { holder, copies } = this.#leaseOf(partition)
    const trimmed = catalog.trimmed(partition)
    if (from < trimmed) return noValues(from, trimmed)
    for (const asked of new Set([node, holder, ...copies])) {
      try {
        const other = this.at(asked)
        const batches = await (bytesMax ? other.read(partition, from, bytesMax) : other.read(partition, from))
        if (batches) return valuesOf(batches, partition)
      } catch (error) {
        // What a replica lacks is never skipped: only the metadata says where the partition begins.
        if (/^(SEGMENT_CORRUPT|STORE_UNAVAILABLE)$/.test(systemErrorCode(error))) throw error
      }
    }
    throw new WalrusError('ASK_TIMEOUT', `no replica can serve ${partition} from offset ${from} right now; retry`)
  }

  /** What a node answers, this one or another. */
  at(node: number): Pick<Remote<NodeCalls>, keyof typeof this.methods> {
    return node === this.#options.node ? this.methods : this.#options.links.to(node)
  }

  #readHere(partition: string, from: number, bytesMax?: number): Promise<Batches | null> {
    const { copies, tier } = this.#options
    const read = async () => readReplica(await copies.find(partition), partition, from, bytesMax)
    return tier === undefined ? read() : tier.read(partition, from, bytesMax, read)
  }

  async partitionStatus(topic: string, partition: number): Promise<PartitionStatus> {
    const { node, links } = this.#options
    const key = this.#options.catalog.keyOf(topic, partition)
    const { holder, number: lease, copies } = this.#leaseOf(key)
    const asked = holder === node ? this.#statusHere(key) : links.to(holder).copyStatus(key)
    const silent = { first: null, committed: null }
    const {
      first,
      committed,
      behind = [],
      lags = [],
    } = (await asked.catch(() => silent)) as Partial<ReplicaStatus> & typeof silent
    return {
      partition,
      holder,
      lease,
      epoch: lease,
      copies,
      first,
      next: committed,
      behind,
      lags: Object.fromEntries(lags),
    }
  }

  async fetch(topic: string, number: number, offset: number, signal: AbortSignal): Promise<FetchedEntry | undefined> {
    await this.#require(topic)
    const partition = this.#options.catalog.keyOf(topic, 0)
    const chain = this.#options.catalog.chains.get(partition)
    // A lease without entries may have been pruned. It began where the next one does.
    const lease = chain?.[chain.findLastIndex((earlier) => earlier.number < number) + 1]
    if (lease === undefined || number < chain![0].number) return undefined
    if (lease.number !== number && isEndForgotten(chain!, number)) {
      const message = `the entries of segment ${number} of ${topic} are trimmed; STATE lists the remaining segments`
      throw new WalrusError('OFFSET_OUT_OF_RANGE', message)
    }
    for (let at = lease.first + offset; ; ) {
      try {
        if (at >= (await this.endOf(partition, at + 1))) return undefined
        const read = await this.read(partition, at)
        const payload = read.values[at - read.first]
        if (payload !== undefined) return { next: at - lease.first + 1, payload }
        // There may be no record at that offset, and further ones behind it.
        at = nextValue(read, at)
      } catch (error) {
        if (systemErrorCode(error) !== 'ASK_TIMEOUT' || signal.aborted) throw error
        await pause(this.#options.machine, AGAIN_MS)
        this.#requireOpen()
      }
    }
  }

  async state(topic: string): Promise<TopicState> {
    await this.#require(topic)
    await this.#refreshIfPossible()
    const partition = this.#options.catalog.keyOf(topic, 0)
    const last = this.#leaseOf(partition)
    const chain = this.#options.catalog.chains.get(partition)!
    return {
      current_segment: last.number,
      leader_node: last.holder,
      last_sealed_entry_offset: last.first,
      sealed_segments: Object.fromEntries(recordCounts(chain).map((count, place) => [chain[place].number, count])),
      segment_leaders: Object.fromEntries(chain.map(({ number, holder }) => [number, holder])),
    }
  }

  /** Makes sure that this node knows what others have decided. Without a majority they decide nothing, and what is known here has to do. */
  async #refreshIfPossible(): Promise<void> {
    const { metadata, majority } = this.#options
    await metadata.refresh(majority.signal).catch((error) => {
      if (!majority.isMissing) throw error
    })
  }

  async metrics(): Promise<NodeMetrics> {
    const { id, role, term, leader, lastIndex, applied, members, matches } = await this.#options.status()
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
    }
  }

  #requireUsable(topic: string): void {
    this.#requireOpen()
    // One that an earlier version has taken has no files anywhere.
    checkName('topic', topic)
    this.#leaseOf(this.#options.catalog.keyOf(topic, 0))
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
