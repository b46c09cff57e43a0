import { checkName, isWalrusError, type Remote, WalrusError } from '@walrus-log/core'
import type { Door, FetchedEntry, NodeMetrics, TopicState } from '../door/door.js'
import type { Links } from '../links/links.js'
import type { NodeCalls, PartitionStatus, ProgramBatch, Taken, TakeRequest } from '../links/node-calls.js'
import { type Machine, pause } from '../machine.js'
import { type Catalog, type Lease, partitionKey, partitionOf } from '../metadata/catalog.js'
import type { Batches } from '../partition/copy-log.js'
import { majorityOf, recordCounts } from '../partition/lease.js'
import type { CopyStatus } from '../partition/partition.actor.js'
import { nextValue, noValues, type Values, valuesOf } from '../partition/values.js'
import type { Metadata } from '../peers/metadata.js'
import type { RaftStatus } from '../raft/raft.js'
import type { Copies } from './copies.js'
import { CursorKeeper } from './cursor-keeper.js'
import type { Majority } from './majority.js'
import { Puts } from './puts.js'
import { SharedCursor } from './shared-cursor.js'
import { CURSORS_PARTITION, CURSORS_TOPIC, isOwnTopic, type Topics, topicDeleted } from './topics.js'
import { Waits } from './waits.js'

export interface NodeDoorOptions {
  machine: Machine
  node: number
  generation: number
  links: Links
  catalog: Catalog
  metadata: Metadata
  topics: Topics
  copies: Copies
  majority: Majority
  isAlive: (node: number) => boolean
  /** What this node answers to programs. */
  here: () => Pick<Remote<NodeCalls>, 'append'>
  status: () => Promise<RaftStatus>
}

const AGAIN_MS = 50
/** Longer than a holder keeps a batch waiting. */
const APPEND_MS = 12_000

/** What this node does for clients, whoever holds the topic. */
export class NodeDoor implements Door {
  readonly #options: NodeDoorOptions
  readonly #puts = new Map<string, Puts>()
  readonly #cursors = new Map<string, SharedCursor>()
  #requestLast = 0
  #keeper: { lease: number; keeper: Promise<CursorKeeper> } | undefined
  /** Up to where partitions are known to have entries. */
  readonly #ends = new Map<string, number>()
  #isClosed = false
  /** How long batches of entries of this node's clients wait until they are committed. */
  readonly waits = new Waits()

  constructor(options: NodeDoorOptions) {
    this.#options = options
  }

  /** What other nodes ask of this one. */
  readonly methods = {
    take: (request: TakeRequest) => this.#takeHere(request),
    committed: (partition: string) => this.#committedHere(partition),
    copyStatus: (partition: string) => this.#statusHere(partition),
    copyHere: async (partition: string) => (await this.#options.copies.existing(partition))?.ask.status() ?? null,
    rewind: (topic: string, to: number) => this.#rewindHere(topic, to),
    read: (partition: string, from: number, bytesMax?: number) => this.#readHere(partition, from, bytesMax),
  }

  async register(topic: string): Promise<void> {
    if (isOwnTopic(topic))
      throw new WalrusError('INVALID_ARGUMENT', `${topic} is the cluster's own topic; take another name`)
    checkName('topic', topic)
    await this.#options.topics.ensure(topic, this.#options.majority.signal)
  }

  async put(topic: string, payload: Uint8Array, signal: AbortSignal): Promise<void> {
    const { catalog, majority } = this.#options
    const required = this.#require(topic)
    if (required !== undefined) await required
    const partition = catalog.keyOf(topic, 0)
    // One that an earlier version has taken has no files anywhere.
    if (!this.#puts.has(partition)) checkName('topic', topic)
    if (majority.isMissing && this.#isStuck(partition)) throw majority.signal.reason
    await this.#putsOf(partition).put(payload, signal)
  }

  /** Whether too few of its copies answer to commit anything. */
  #isStuck(partition: string): boolean {
    const { copies } = this.#leaseOf(partition)
    return copies.filter(this.#options.isAlive).length < majorityOf(copies)
  }

  #require(topic: string): Promise<void> | undefined {
    if (isOwnTopic(topic)) throw new WalrusError('UNKNOWN_TOPIC', `unknown topic ${topic}`)
    return this.#options.topics.require(topic, this.#options.majority.signal)
  }

  #putsOf(partition: string): Puts {
    let puts = this.#puts.get(partition)
    if (puts === undefined) {
      this.#requireOpen()
      const append = (batch: ProgramBatch): Promise<number> => this.#append(partition, batch)
      puts = new Puts({ machine: this.#options.machine, append, onCommitted: (ms) => this.waits.add(ms) })
      this.#puts.set(partition, puts)
    }
    return puts
  }

  /** At the holder of the newest lease that is known here. */
  async #append(partition: string, batch: ProgramBatch): Promise<number> {
    const { node, links, here } = this.#options
    const { holder } = this.#leaseOf(partition)
    return (holder === node ? here() : links.to(holder, APPEND_MS, true)).append(partition, batch)
  }

  #leaseOf(partition: string): Lease {
    const lease = this.#options.catalog.chains.get(partition)?.at(-1)
    if (lease === undefined) throw topicDeleted(partition)
    return lease
  }

  /** The partition has another lease: what was sent to the holder before may be lost. */
  leased(partition: string): void {
    const { first } = this.#leaseOf(partition)
    this.#puts.get(partition)?.leased()
    this.#lost(partition, first)
  }

  /** Whoever waits for a topic that is deleted hears of that. */
  dropDeleted(): void {
    const { catalog } = this.#options
    for (const [partition, puts] of this.#puts) {
      if (!catalog.isDeleted(partition)) continue
      puts.close(topicDeleted(partition))
      this.#puts.delete(partition)
    }
    for (const [id, cursor] of this.#cursors) {
      if (!catalog.isDeleted(partitionKey(id, 0))) continue
      cursor.close(topicDeleted(partitionKey(id, 0)))
      this.#cursors.delete(id)
    }
    for (const partition of this.#ends.keys()) if (catalog.isDeleted(partition)) this.#ends.delete(partition)
  }

  /** An operator may have given up what was known to be behind `end`. */
  #lost(partition: string, end: number): void {
    if ((this.#ends.get(partition) ?? 0) > end) this.#ends.set(partition, end)
    this.#cursors.get(partition.slice(0, partition.lastIndexOf('/')))?.forget(end)
  }

  async get(topic: string, signal: AbortSignal): Promise<Uint8Array | undefined> {
    // Those that wait already go on: the cursor may have moved for them.
    this.#options.majority.signal.throwIfAborted()
    await this.#require(topic)
    const id = this.#options.catalog.idOf(topic)
    let cursor = this.#cursors.get(id)
    if (cursor === undefined) {
      const { node, generation, machine } = this.#options
      const options = {
        machine,
        node,
        generation,
        take: (request: TakeRequest) => this.#take(request),
        read: (from: string, offset: number) => this.#read(partitionKey(from, 0), offset),
      }
      cursor = new SharedCursor(id, options, () => ++this.#requestLast)
      this.#cursors.set(id, cursor)
    }
    return cursor.next(signal)
  }

  async #take(asked: TakeRequest): Promise<Taken> {
    const { node, topics, links, catalog } = this.#options
    const request = { ...asked, passed: Math.max(asked.passed ?? 0, catalog.trimmed(partitionKey(asked.topic, 0))) }
    await topics.ensure(CURSORS_TOPIC)
    const { holder } = this.#leaseOf(CURSORS_PARTITION)
    return holder === node ? this.#takeHere(request) : links.to(holder).take(request)
  }

  async #takeHere(request: TakeRequest): Promise<Taken> {
    return this.#withKeeper((keeper) =>
      // Whoever still waits asks again: nobody is to get entries for a client that has gone meanwhile.
      keeper.take(request, (topic, wanted) => this.#endOf(partitionKey(topic, 0), wanted, 1)),
    )
  }

  async #withKeeper<Result>(use: (keeper: CursorKeeper) => Promise<Result>): Promise<Result> {
    const { number } = this.#leaseOf(CURSORS_PARTITION)
    const copy = await this.#options.copies.existing(CURSORS_PARTITION)
    if (copy === undefined) throw new WalrusError('ASK_TIMEOUT', 'this node has no cursors; ask again')
    if (this.#keeper?.lease !== number)
      this.#keeper = { lease: number, keeper: CursorKeeper.open(this.#options.machine, copy, number) }
    const { keeper } = this.#keeper
    try {
      return await use(await keeper)
    } catch (error) {
      // The next question begins with what is in the log by then.
      const isOver = await keeper.then(
        ({ isOver }) => isOver,
        () => true,
      )
      if (isOver && this.#keeper?.keeper === keeper) this.#keeper = undefined
      throw error
    }
  }

  async #rewindHere(topic: string, to: number): Promise<null> {
    this.#lost(partitionKey(topic, 0), to)
    await this.#withKeeper((keeper) => keeper.rewind(topic, to))
    return null
  }

  /** How many entries of each topic no client has got, where this node keeps the cursors. */
  async lags(): Promise<[topic: string, entries: number][]> {
    const { catalog, node } = this.#options
    if (catalog.chains.get(CURSORS_PARTITION)?.at(-1)?.holder !== node) return []
    const cursors = await this.#withKeeper(async (keeper) => [...keeper.cursors])
    const lags = cursors.map(async ([id, cursor]): Promise<[string, number][]> => {
      if (catalog.isDeleted(partitionKey(id, 0))) return []
      const { topic } = partitionOf(partitionKey(id, 0))
      const { first, next } = await this.partitionStatus(topic, 0)
      return next === null ? [] : [[topic, Math.max(next - Math.max(cursor, first ?? 0), 0)]]
    })
    return (await Promise.all(lags)).flat()
  }

  /** Up to where there are entries, as of now unless `wanted` are known to be there. */
  async #endOf(partition: string, wanted: number, attemptsMax?: number): Promise<number> {
    const known = this.#ends.get(partition) ?? 0
    if (known >= wanted) return known
    const end = await this.#committed(partition, attemptsMax)
    this.#ends.set(partition, Math.max(end, this.#ends.get(partition) ?? 0))
    return end
  }

  /** Asks whoever the metadata names after the question came: only that one knows of all that is committed. */
  async #committed(partition: string, attemptsMax = Number.POSITIVE_INFINITY): Promise<number> {
    const { node, metadata, links, majority } = this.#options
    for (let attempt = 1; ; attempt++) {
      this.#requireOpen()
      await metadata.refresh(majority.signal)
      const { holder } = this.#leaseOf(partition)
      try {
        if (holder === node) return await this.#committedHere(partition)
        return await links.to(holder).committed(partition)
      } catch (error) {
        if (!isWalrusError(error) || error.code !== 'ASK_TIMEOUT' || attempt === attemptsMax) throw error
        await pause(this.#options.machine, AGAIN_MS)
      }
    }
  }

  async #committedHere(partition: string): Promise<number> {
    return (await this.#statusHere(partition)).committed
  }

  /** As the holder of the newest lease knows it. */
  async #statusHere(partition: string): Promise<CopyStatus> {
    const copy = await this.#options.copies.existing(partition)
    const status = await copy?.ask.status()
    if (status?.isHolding && status.lease === this.#leaseOf(partition).number) return status
    throw new WalrusError('ASK_TIMEOUT', `this node does not hold ${partition} now; ask again`)
  }

  /** Committed values from an offset on, from this node's copy if that has them. */
  async #read(partition: string, from: number): Promise<Values> {
    const { node, catalog } = this.#options
    for (let attempt = 0; ; attempt++) {
      this.#requireOpen()
      const { holder, copies } = this.#leaseOf(partition)
      const trimmed = catalog.trimmed(partition)
      if (from < trimmed) return noValues(from, trimmed)
      const others = [holder, ...copies].filter((copy) => copy !== node)
      const asked = attempt === 0 || others.length === 0 ? node : others[(attempt - 1) % others.length]
      try {
        const batches = await this.at(asked).read(partition, from)
        if (batches) return valuesOf(batches)
      } catch (error) {
        // Records that were taken out of one copy's files are in the others.
        const isMissingHere = isWalrusError(error) && error.code === 'OFFSET_OUT_OF_RANGE'
        if (isMissingHere && attempt >= others.length) {
          // Or they were trimmed, which this node has not heard yet.
          await this.#refreshIfPossible()
          if (from >= catalog.trimmed(partition)) throw error
        }
        // The shared cursor may have moved for these records, and a copy that has stopped begins anew.
        const isPassing = isWalrusError(error) && (error.code === 'ASK_TIMEOUT' || error.code === 'ACTOR_STOPPED')
        if (!isMissingHere && !isPassing) throw error
      }
      if (attempt > 0) await pause(this.#options.machine, AGAIN_MS)
    }
  }

  /** What a node answers, this one or another. */
  at(node: number): Pick<Remote<NodeCalls>, keyof typeof this.methods> {
    return node === this.#options.node ? this.methods : this.#options.links.to(node)
  }

  async #readHere(partition: string, from: number, bytesMax?: number): Promise<Batches | null> {
    const copy = await this.#options.copies.existing(partition)
    const batches = (await copy?.ask.read(from, bytesMax)) ?? null
    if (batches !== null || copy === undefined) return batches
    const { first } = await copy.ask.status()
    if (from >= first) return null
    const message = `${partition} begins with offset ${first} on this node, and ${from} was asked for; ask for a later one`
    throw new WalrusError('OFFSET_OUT_OF_RANGE', message, { first, offset: from })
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
    } = (await asked.catch(() => silent)) as Partial<CopyStatus> & typeof silent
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

  async fetch(topic: string, number: number, offset: number): Promise<FetchedEntry | undefined> {
    await this.#require(topic)
    const partition = this.#options.catalog.keyOf(topic, 0)
    const chain = this.#options.catalog.chains.get(partition)
    const lease = chain?.[number - chain[0].number]
    if (lease === undefined) return undefined
    for (let at = lease.first + offset; at < (await this.#endOf(partition, at + 1)); ) {
      const read = await this.#read(partition, at)
      const payload = read.values[at - read.first]
      if (payload !== undefined) return { next: at - lease.first + 1, payload }
      // There may be no record at that offset, and further ones behind it.
      at = nextValue(read, at)
    }
    return undefined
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

  #requireOpen(): void {
    if (this.#isClosed) throw new WalrusError('CLOSED', 'this node is closing; ask another one')
  }

  close(): void {
    this.#isClosed = true
    for (const puts of this.#puts.values()) puts.close()
    this.#puts.clear()
    for (const cursor of this.#cursors.values()) cursor.close()
  }
}
