// One replica of a partition: decides when it follows, leads, or starts a failover.

import { isDiskFull, type StoredProducer, systemErrorCode, WalrusError } from '@walrus-log/core'
import { DelayedTrim } from './copied-forward.js'
import { Failover } from './failover.js'
import { FailoverTimer } from './failover-timer.js'
import { lacksLease, newestEpoch, takesFrom } from './fencing.js'
import { Follower } from './follower.js'
import { isToBeCut } from './foreign-tail.js'
import { type Chain, isEndForgotten, type Lease } from './lease.js'
import type { Diverged, Fed, Feed, ReplicaMessage } from './messages.js'
import { PartitionLeader } from './partition-leader.js'
import type { NodeView, PartitionLimits, ReplicaServices, ReplicaState } from './replica-state.js'
import type { Batches, ReplicaLog } from './storage/replica-log.js'
import type { Settled, Submission } from './submission.js'
import { agreedEnd, hasStale } from './truncation.js'

/** How often files that have failed are tried again. */
const MEND_MS = 1000
/** To open them may mean to read much, which holds up the thread. So the pause grows by this multiple of the time that took. */
const MEND_OPENINGS = 20
const MEND_MS_MAX = 30_000
/** A replica without room lets the others fail over first. */
const SHORTAGE_WAIT_MS = 2000
/** If none does, it leads for readers and trims, and refuses records for this long: each write that fails ends a lease. */
const SHORTAGE_LEAD_MS = 30_000
/** Room for one batch does not last, so a shortage ends only with this much more. */
const ROOM_BYTES_MIN = 4096

/** The disk was full, and the files have been repaired since. */
interface Shortage {
  error: unknown
  /** The room that ends it. A sync beyond `synced` does too. */
  bytes: number
  synced: number
  refusesUntilMs: number
}

/**
 * Pure except for its log's files. Time, messages, metadata and randomness are passed in, so the simulation runs the same code as a
 * node.
 *
 * Only epochs and fences decide who may write (see README.md in this folder); `isAlive` and the clock only say when to check.
 *
 * Invariants: a replica leads only under the newest lease, in the incarnation that obtained it, and once it has all earlier records. A
 * role that has ended never resumes, because the next one has another epoch.
 */
export class Replica implements ReplicaState {
  readonly node: number
  readonly generation: number
  readonly log: ReplicaLog
  readonly limits: PartitionLimits
  readonly services: ReplicaServices
  nodes: ReadonlyMap<number, NodeView> = new Map()
  readonly chain: Lease[] = []
  nowMs = 0
  trimmed = 0
  isCopiedForward = false
  unreadable: unknown
  pinnedUntilMs = Number.NEGATIVE_INFINITY
  #role: Follower | PartitionLeader | Failover
  #session: number
  #committed = 0
  #delayedTrim = new DelayedTrim()
  /** Where a foreign tail was cut off. Its writer has called it committed in the node's watermarks. */
  #foreignFrom = Number.POSITIVE_INFINITY
  readonly #recoveryTurn = new FailoverTimer(this)
  /** Number of a lease that was this node's, and that it gave up. */
  #resigned = 0
  /** From a writer that knows a newer lease than this node. */
  #early: { node: number; feed: Feed } | undefined
  /** The object store's last answer, until a failover has used it. */
  #stored: { offset: number; producers: readonly StoredProducer[] } | undefined
  /** When the last sync began. */
  #syncMs = 0
  /** What the files have failed with: until they are mended, nothing is taken or answered. */
  #failure: unknown
  #shortage: Shortage | undefined
  #beatAtMs = 0
  #mendAtMs = 0

  constructor(options: {
    node: number
    generation: number
    log: ReplicaLog
    limits: PartitionLimits
    services: ReplicaServices
    /** Newest lease of which an earlier replica of this partition has known in the same incarnation of the node. */
    resigned?: number
  }) {
    this.node = options.node
    this.generation = options.generation
    this.log = options.log
    this.limits = options.limits
    this.services = options.services
    // No answer to an earlier incarnation may be taken for one to this.
    this.#session = Math.floor(options.services.random() * 2 ** 31)
    this.#resigned = options.resigned ?? 0
    this.#role = new Follower(this)
    this.log.onFailure = this.#synced
    this.#guard(() => this.log.open())
  }

  nextSession(): number {
    return ++this.#session
  }

  /** The newest lease; undefined until the metadata has one. */
  get lease(): Lease | undefined {
    return this.chain.at(-1)
  }

  /** Whether this node has the newest lease that it knows; it may be closing it. */
  get isHolding(): boolean {
    return this.#role instanceof PartitionLeader
  }

  /** See `Handover`. */
  get isPinned(): boolean {
    return this.#role instanceof PartitionLeader && this.#role.isPinned
  }

  /** Replicas that have not caught up, as the leader of the newest lease knows. */
  get behind(): number[] {
    return this.#role instanceof PartitionLeader ? this.#role.behind : []
  }

  /** How many records each replica that answers lacks, as the leader of the newest lease knows. */
  get lags(): [node: number, records: number][] {
    return this.#role instanceof PartitionLeader ? this.#role.lags : []
  }

  /** Below it, this replica has what is committed, and may show it. */
  get committed(): number {
    return Math.min(this.#committed, this.log.synced)
  }

  /** The same, also where its files cannot be used. */
  get acknowledged(): number {
    return this.#committed
  }

  /** Up to where its disk has the log's records; undefined: its files cannot be used. */
  get end(): number | undefined {
    return this.#failure === undefined ? Math.min(agreedEnd(this.chain, this.log), this.log.synced) : undefined
  }

  /** Of a log that is copied forward: where its files begin, trimmed or not. Undefined if they have no record that a rescue can use. */
  get keptFrom(): number | undefined {
    const { log, chain, end = 0 } = this
    return this.isCopiedForward && end > log.first && !isEndForgotten(chain, log.epochLast) ? log.first : undefined
  }

  get #isDamaged(): boolean {
    return systemErrorCode(this.#failure) === 'SEGMENT_CORRUPT'
  }

  get failure(): unknown {
    return this.#failure
  }

  /** Why records cannot be written, although the files can be read. */
  get shortage(): unknown {
    return this.#shortage?.error
  }

  /**
   * Takes over what the metadata says of the partition: the leases that follow those that it knows, or the whole chain after a pruning.
   * `trimmed` is as of the same moment, because a leader shows nothing that was trimmed before its lease.
   */
  addLeases(leases: Chain, trimmed = this.trimmed): void {
    if (!this.isCopiedForward) this.trim(trimmed)
    const newest = this.lease?.number ?? 0
    const isWhole = leases[0]?.number === this.chain[0]?.number && (leases.at(-1)?.number ?? 0) > newest
    if (isWhole) this.chain.length = 0
    for (const lease of leases)
      if (isWhole || newest === 0 || lease.number === this.lease!.number + 1) this.chain.push(lease)
    if ((this.lease?.number ?? 0) === newest) return
    if (this.isCopiedForward) {
      // A rescue may have taken a trim back.
      this.trimmed = trimmed
      this.#delayedTrim = new DelayedTrim()
    }
    this.#recoveryTurn.leased()
    // A lease that is handed over later is tried at once.
    if (this.#shortage !== undefined && !(this.#role instanceof Failover)) this.#shortage.refusesUntilMs = 0
    this.#follow()
    const lease = this.lease!
    const isMine = lease.holder === this.node && lease.generation === this.generation && lease.number > this.#resigned
    this.#guard(() => {
      if (newest === 0) this.#cutForeignTail()
      this.#requireKept()
      this.commit(Math.min(agreedEnd(this.chain, this.log), lease.first))
      // A failover that another one has overtaken may get the lease, and have more by then than that begins with.
      if (isMine && this.log.next === lease.first) this.#role = new PartitionLeader(this, lease)
    })
    // A leader that cannot write gives the lease up at once.
    if (isMine && !this.isHolding) this.#resigned = lease.number
    const early = this.#early
    this.#early = undefined
    if (early !== undefined) this.receive(early.node, early.feed)
  }

  #cutForeignTail(): void {
    const tail = this.log.foreignTail
    if (tail === undefined || !isToBeCut(tail, this.chain, this.node) || !this.log.loan.reclaim()) return
    this.#foreignFrom = tail.offset
    this.#committed = Math.min(this.#committed, tail.offset)
    this.log.cut(tail.offset)
  }

  setNodes(nodes: ReadonlyMap<number, NodeView>): void {
    const holder = this.lease?.holder ?? this.node
    // The wait for a leader that has gone begins with a beat.
    if (this.nodes.get(holder)?.isAlive && !nodes.get(holder)?.isAlive) this.#beatAtMs = 0
    this.nodes = nodes
  }

  /** Records below this offset are committed. Those that are in this replica are the same. */
  commit(committed: number): void {
    this.#committed = Math.max(this.#committed, committed)
  }

  /** Takes over what an earlier incarnation of the node knew to be committed. To be called before anything is received. */
  remember(committed: number): void {
    this.commit(Math.min(committed, this.#foreignFrom))
    this.#guard(() => this.#requireKept())
  }

  /**
   * What was committed is never cut off as the tail of an old leader. It would be where other nodes have lost it, as those do whose disks
   * were put back to an older state. Then this replica is the last to have it, and is dealt with as a damaged one: its files stay beside.
   */
  #requireKept(): void {
    const agreed = agreedEnd(this.chain, this.log)
    if (agreed >= this.committed) return
    const lost = `records ${agreed} to ${this.committed - 1} were acknowledged, but the other replicas have lost them`
    throw new WalrusError('SEGMENT_CORRUPT', `${lost}; keep the files`, { offset: agreed })
  }

  /**
   * Committed batches from `from` on, which the next read overwrites. Undefined: this
   * replica has none there, or they are damaged, and others have them.
   */
  read(from: number, bytesMax: number): Batches | WalrusError | undefined {
    try {
      return this.failure === undefined ? this.log.look(from, this.committed, bytesMax) : undefined
    } catch (error) {
      // Damage that no other replica can mend is the reader's to know. A disk that fails may be read later.
      if (systemErrorCode(error) === 'SEGMENT_CORRUPT' && this.lease?.copies.length === 1) return error as WalrusError
      this.#guard(() => {
        throw error
      })
      return undefined
    }
  }

  /** Takes over what the metadata says: records below that offset are forgotten. They are committed. */
  trim(before: number): void {
    if (before <= this.trimmed) return
    this.trimmed = before
    this.#forget()
  }

  /** The answer to `ReplicaServices.fetchProducers`. */
  takeStoredProducers(offset: number, producers: readonly StoredProducer[]): void {
    this.#stored = { offset, producers }
  }

  #takeTrim({ trimmed = 0, committed, epoch, lease }: Feed): void {
    if (!this.isCopiedForward) return this.trim(trimmed)
    // An earlier leader may know a trim that was taken back, and a failover does not know what is committed.
    if (lease !== this.lease?.number || epoch !== lease) return
    this.#delayedTrim.announce(trimmed, committed)
    this.trim(trimmed)
  }

  #forget(): void {
    this.#guard(() => this.log.forget(this.#forgettable()))
  }

  /** Only as far as its own records are known to be the log's, because it may have to cut the others off. */
  #forgettable(): number {
    const { committed } = this
    const isDelayed = this.isCopiedForward && !this.isHolding
    return Math.min(isDelayed ? this.#delayedTrim.safeAt(committed) : this.trimmed, committed)
  }

  /** Where the partition begins. Only the metadata moves that, which a leader asks for when no replica has the earlier records. */
  get begin(): number {
    return this.#isPrefixGone ? this.first : this.trimmed
  }

  get #isPrefixGone(): boolean {
    return this.#role instanceof PartitionLeader && this.#role.isPrefixGone
  }

  /** First offset that can be read here. It is later than `begin` if this replica was trimmed by hand. */
  get first(): number {
    return Math.max(this.log.first, this.trimmed)
  }

  /** See `Feeding`. */
  get isRefilling(): boolean {
    return this.#role instanceof PartitionLeader && this.#role.isRefilling
  }

  /** When it wants its next turn, if nothing comes before; most often never. */
  get dueMs(): number {
    return this.#role instanceof PartitionLeader ? this.#role.dueMs : Number.POSITIVE_INFINITY
  }

  /** Does something with the log's files, unless they have failed. What it throws is their failure. */
  withFiles(action: () => void): void {
    this.#guard(action)
  }

  /** `done` is called once, maybe at once. */
  submit(submission: Submission, done: (settled: Settled) => void): void {
    const role = this.#role
    const isRefusing = this.#shortage !== undefined && this.nowMs < this.#shortage.refusesUntilMs
    if (role instanceof PartitionLeader && !isRefusing) this.#guard(() => role.submit(submission, done))
    else done('not-holder')
  }

  /** Keeps nothing of the message's memory. */
  receive(node: number, message: ReplicaMessage): void {
    if (message.type === 'feed') this.#takeTrim(message)
    if (this.#isDamaged && message.type === 'feed') this.#maybeReplace(node, message)
    this.#guard(() => {
      if (message.type === 'fed') this.#receiveFed(node, message)
      else if (message.type === 'feed') this.#receiveFeed(node, message)
      else if (message.type === 'damaged') this.#role instanceof PartitionLeader && this.#role.damaged(node)
      else if (message.type === 'move') this.#role instanceof PartitionLeader && this.#role.move(message)
      else if (message.type === 'diverged') this.#receiveDiverged(node, message)
      else if (message.type === 'vacant' && node === this.lease?.holder) this.#recoveryTurn.vacant(message.lease)
    })
  }

  #receiveFed(node: number, message: Fed): void {
    if (this.#role instanceof Follower) return
    if (message.newer === undefined || message.newer <= this.#role.epoch) this.#role.answered(node, message)
    // The replica was fenced by a failover, which may have died half-way, or its files were lost. With a new lease it helps again.
    else this.#role.refused(node, message.newer)
  }

  /** The files are then replaced like damaged ones, and kept beside. */
  #receiveDiverged(node: number, { epoch, next }: Diverged): void {
    if (node !== this.lease?.holder || epoch !== this.lease.number || next !== this.log.next) return
    const message = `this replica ends at offset ${next} with records that its leader did not write; keep the files`
    throw new WalrusError('SEGMENT_CORRUPT', message, { offset: next })
  }

  #receiveFeed(node: number, feed: Feed): void {
    const lease = this.lease
    if (lease === undefined || feed.lease > lease.number) {
      // What the metadata says comes here too, most often within a moment.
      const { batches: _, ...word } = feed
      this.#early = { node, feed: word }
      return
    }
    if (!takesFrom(node, feed, lease, this.log)) return this.#refuse(node, feed, lease)
    // Another replica takes this leader for dead. If he gets a majority without it, he is right; if not, a new lease settles it.
    if (this.#role instanceof PartitionLeader) return this.#role.close()
    if (this.#role instanceof Failover) {
      if (!this.#role.yieldsTo(node, feed)) return
      this.#follow()
    }
    // A failover with fewer records than this replica would lose some, so this replica takes it over.
    if ((this.#role as Follower).feed(node, feed) === 'ahead') this.#recover()
  }

  #refuse(node: number, { epoch, session }: Feed, lease: Lease): void {
    const newer = newestEpoch(lease, this.log)
    if (newer <= epoch) return
    this.services.send(node, { type: 'fed', epoch, session, next: 0, synced: -1, committed: 0, newer })
  }

  /** Never writes in this lease again. */
  #resign(): void {
    this.#resigned = this.lease!.number
    this.#follow()
  }

  #follow(): void {
    this.#role.end()
    this.#role = new Follower(this)
  }

  #recover(): void {
    const { log, chain, services } = this
    const stored = this.#stored?.offset === this.trimmed ? this.#stored.producers : undefined
    // With its own sequences, producers would write the records again that it skips and the object store has.
    const startsOver = this.lease!.copies.length === 1 && agreedEnd(chain, log) < this.trimmed
    if (startsOver && stored === undefined && services.fetchProducers) return services.fetchProducers(this.trimmed)
    const isCut = hasStale(chain, log) || log.next < this.trimmed
    if (isCut && !log.loan.reclaim()) return
    this.#role.end()
    this.#role = new Failover(this, this.lease!, stored ?? [])
    this.#stored = undefined
    if (this.#shortage !== undefined) this.#shortage.refusesUntilMs = this.nowMs + SHORTAGE_LEAD_MS
  }

  /** To be called when a few messages were dealt with, and every some ten milliseconds: what was written is synced and sent on. */
  turn(nowMs: number): void {
    this.nowMs = nowMs
    if (this.log.isSyncQueued) this.#syncMs = nowMs
    if (nowMs >= this.#beatAtMs) {
      this.#beatAtMs = nowMs + this.limits.beatMs
      this.#beat()
    }
    this.#guard(() => {
      // The disk works while the replicas are fed.
      this.#sync()
      this.#role.turn()
    })
  }

  #beat(): void {
    const lease = this.lease
    if (this.#failure !== undefined && this.nowMs >= this.#mendAtMs && this.log.loan.reclaim()) this.#mend()
    this.#forget()
    this.#lookForRoom()
    if (lease === undefined) return
    if (this.#role instanceof PartitionLeader && (this.#isDiskStuck || this.#role.isStuck)) this.#resign()
    // Another replica may do better.
    if (this.#role instanceof Failover && this.#isDiskStuck) this.#follow()
    if (this.#resigned === lease.number) {
      for (const copy of lease.copies) {
        if (copy !== this.node) this.services.send(copy, { type: 'vacant', lease: lease.number })
      }
    }
    this.#guard(() => {
      this.#role.beat()
      if (this.#isRecoveryDue(lease)) this.#recover()
    })
  }

  #lookForRoom(): void {
    if (this.#shortage === undefined || this.#failure !== undefined || this.nowMs < this.#mendAtMs) return
    this.#mendAtMs = this.nowMs + MEND_MS
    if (this.log.hasRoom(this.#shortage.bytes)) this.#shortage = undefined
  }

  get #isDiskStuck(): boolean {
    return this.log.isSyncing && this.nowMs > this.#syncMs + this.limits.syncMsMax
  }

  #isRecoveryDue(lease: Lease): boolean {
    if (!(this.#role instanceof Follower) || !lease.copies.includes(this.node)) return false
    const delayMs = this.#shortage !== undefined && lease.copies.length > 1 ? SHORTAGE_WAIT_MS : 0
    return !lacksLease(lease, this.log) && !this.#isDiskStuck && this.#recoveryTurn.isDue(lease, delayMs)
  }

  #sync(): void {
    if (this.log.isSyncing || this.log.synced === this.log.next) return
    this.#syncMs = this.nowMs
    this.log.sync(this.#synced)
  }

  readonly #synced = (error?: unknown): void => {
    try {
      this.#guard(() => {
        if (error !== undefined) throw error
        if (this.#shortage !== undefined && this.log.synced > this.#shortage.synced) this.#shortage = undefined
        this.#role.synced()
        this.#sync()
      })
    } catch (mistake) {
      this.services.fail(mistake)
    }
  }

  /** A failure of the disk ends the role: this node writes no more in its lease, and begins again from what was synced. */
  #guard(action: () => void): void {
    if (this.#failure !== undefined) return
    try {
      action()
    } catch (error) {
      // An assertion that fails is a mistake of ours, which no disk mends.
      if (systemErrorCode(error) === 'UNKNOWN') throw error
      this.#failure = error
      if (isDiskFull(error)) {
        const { appendBytesLast, synced } = this.log
        this.#shortage = { error, bytes: appendBytesLast + ROOM_BYTES_MIN, synced, refusesUntilMs: 0 }
      }
      this.log.fail()
      // What is damaged stays so: a leader has a moment to send it again.
      if (this.#isDamaged) this.#mendLater()
      if (this.lease?.holder === this.node) this.#resign()
      else this.#follow()
      const holder = this.lease?.holder ?? this.node
      if (this.#isDamaged && holder !== this.node) this.services.send(holder, { type: 'damaged' })
    }
  }

  #mend(): void {
    try {
      if (isDiskFull(this.#failure)) this.log.makeRoom(this.#forgettable())
      this.log.repair()
      this.#requireKept()
      this.#failure = undefined
      if (this.#shortage !== undefined && this.log.hasRoom(this.#shortage.bytes)) this.#shortage = undefined
    } catch (error) {
      this.#failure = error
    }
    this.#mendLater()
  }

  #mendLater(): void {
    this.#mendAtMs = this.nowMs + Math.min(MEND_MS + MEND_OPENINGS * this.log.openingMs, MEND_MS_MAX)
  }

  /**
   * A damaged replica is fetched again from a leader, which has everything. What it had acknowledged until now counts no more: not in the
   * newest lease, because it is fenced against that one and its failover; and not in the next one, see `Failover`.
   */
  #maybeReplace(node: number, feed: Feed): void {
    const { lease } = this
    if (lease === undefined || node !== lease.holder || feed.epoch !== lease.number) return
    if (!this.log.loan.reclaim()) return
    try {
      this.log.replace(lease.number + 2)
      this.#committed = 0
      this.#failure = undefined
    } catch (error) {
      this.#failure = error
    }
  }

  /** Gives the lease to another replica, if this node has it and another one can take it. Returns whether it is rid of it. */
  leave(): boolean {
    this.#guard(() => this.#role instanceof PartitionLeader && this.#role.leave())
    return !(this.#role instanceof PartitionLeader)
  }

  /** Before a move to another thread: leaves this thread's write-ahead log. Returns false if the files have failed. */
  leaveWal(): boolean {
    this.#guard(() => this.log.leaveWal())
    return this.#failure === undefined
  }

  close(): void {
    this.#role.end()
    this.log.close()
  }
}
