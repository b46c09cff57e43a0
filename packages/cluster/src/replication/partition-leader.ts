// The partition leader, which holds the newest lease: assigns offsets, and acknowledges records once a majority of the replicas has synced
// them.

import {
  ADMIT,
  assert,
  batchLength,
  batchProducerEpoch,
  batchProducerId,
  batchRecordCount,
  batchSequenceFirst,
  FENCED,
  isKafkaProducer,
  OUT_OF_SEQUENCE,
  type Region,
  UNKNOWN_PRODUCER,
} from '@walrus-log/core'
import { submittedBatches } from './checked-batches.js'
import { Handover, PIN_MS } from './handover.js'
import { type Lease, majorityOf } from './lease.js'
import type { Fed } from './messages.js'
import { fenceOf, isProxyProducer } from './producer-ids.js'
import type { Move } from './reassignment.js'
import type { ReplicaState } from './replica-state.js'
import { Replicator } from './replicator.js'
import type { Outcome, Settled, Submission } from './submission.js'

/** How long a lease that is to end waits for a node that is about to become a replica, and for a majority. */
const JOIN_BEATS = 2
const STUCK_BEATS = 10
/** How long a leader looks for records that it lacks before it warns. */
const WARN_BEATS = 20
/** After this many leases of a partition they become twice as long: the metadata keeps all that have records, and must stay small. */
const LEASES_OF_A_LENGTH = 1000

/** A submission whose records are in the log, and not committed yet. */
interface Waiting {
  /** Offset behind them. */
  end: number
  outcomes: Outcome[]
  done: (settled: Settled) => void
  /** Names its first batch, if it had no new one. */
  repeated?: string
}

/**
 * A lease ends by plan when it is full or should move to another node. The leader stops accepting records, waits until a majority of
 * the next replicas has them all, and asks the metadata for the next lease until there is one. It never writes in the old lease again.
 *
 * Invariants: `lease.first <= committed <= log.next`; `waiting` is in log order.
 */
export class PartitionLeader {
  readonly epoch: number
  readonly #state: ReplicaState
  readonly #lease: Lease
  readonly #feeding: Replicator
  readonly #nextLease: Handover
  #committed: number
  readonly #waiting: Waiting[] = []
  /** When it took its last record; undefined: it takes more. */
  #closedMs: number | undefined
  #hasProposed = false
  /** The replicas of all leases that it has proposed. Any of those may still be granted. */
  readonly #proposed = new Set<number>()
  #checkAtMs: number
  #beatsSought = 0
  /** A new leader costs Kafka's clients retries and a lookup, so their leases are never full. */
  #hasKafkaWrites = false

  constructor(state: ReplicaState, lease: Lease) {
    const { log, node, limits, nowMs } = state
    assert(log.next === lease.first, 'a holder has everything before its lease')
    // When an operator continues with a replica that was still catching up.
    if (log.purged > log.next) log.setPurged(log.next)
    this.epoch = lease.number
    this.#state = state
    this.#lease = lease
    this.#committed = lease.first
    this.#checkAtMs = nowMs + limits.leaseCheckMs
    this.#feeding = new Replicator(state, { epoch: this.epoch, lease: lease.number })
    this.#nextLease = new Handover(state, lease, this.#feeding)
    for (const copy of lease.copies) if (copy !== node) this.#feeding.add(copy)
    this.beat()
  }

  /** Whether it takes records. */
  get isOpen(): boolean {
    return this.#closedMs === undefined
  }

  /** See `Handover`. */
  get isPinned(): boolean {
    return this.#nextLease.isPinned
  }

  /** Replicas that have not caught up. */
  get behind(): number[] {
    return this.#lease.copies.filter((copy) => this.#feeding.isBehind(copy))
  }

  /**
   * How many records each replica that answers, or is being made, lacks on its disk. A node that is not listed, and is no replica, may
   * remove its files: nothing that it has reported so far can make it one.
   */
  get lags(): [node: number, records: number][] {
    const { log, node } = this.#state
    const { copies } = this.#lease
    const answering = copies.filter((copy) => this.#feeding.syncedBy(copy) >= 0)
    // Also one that has not answered: its answer may be on the way.
    const candidates = [...this.#nextLease.guests, ...this.#proposed].filter((copy) => !copies.includes(copy))
    const others = [...new Set([...answering, ...candidates])].filter((copy) => copy !== node)
    return others.map((copy) => [copy, Math.max(log.next - Math.max(this.#feeding.syncedBy(copy), 0), 0)])
  }

  /** See `Replicator`. */
  get isRefilling(): boolean {
    return this.#feeding.isRefilling
  }

  /** See `Replicator`. */
  get dueMs(): number {
    return this.#feeding.dueMs
  }

  /** Whether it has waited long for a majority to have everything: a failover may need fewer. */
  get isStuck(): boolean {
    const { nowMs, limits } = this.#state
    return this.#closedMs !== undefined && nowMs > this.#closedMs + STUCK_BEATS * limits.beatMs
  }

  /** Appends those of the batches that are next of their producers, with one write. */
  submit({ batches, firsts, lease = this.#lease.number }: Submission, done: Waiting['done']): void {
    const { log } = this.#state
    if (!this.isOpen || lease !== this.#lease.number) return done('not-holder')
    const region = submittedBatches(batches, firsts.length)
    if (region === undefined) return done('malformed')
    // It waits from here on, so that `end` answers it if the write fails.
    const waiting: Waiting = { end: log.next, outcomes: [], done }
    this.#waiting.push(waiting)
    const written = log.writeTogether(() => {
      for (let at = 0, index = 0; index < firsts.length; at += batchLength(region, at), index++)
        waiting.outcomes.push(this.#admit(region, at, firsts[index]))
    })
    for (const piece of written) this.#feeding.keep(piece)
    // What is there already is committed at the latest with all that is there now.
    waiting.end = log.next
    if (written.length > 0) return
    if (waiting.outcomes.every((outcome) => typeof outcome === 'string'))
      return this.#waiting.pop()!.done(waiting.outcomes)
    // A batch that is sent repeatedly waits only once.
    const repeated = `${batchProducerId(region, 0)} ${batchSequenceFirst(region, 0)}`
    const earlier = this.#waiting.findIndex((other) => other.repeated === repeated)
    waiting.repeated = repeated
    if (earlier >= 0) this.#waiting.splice(earlier, 1)[0].done('not-holder')
    this.#settle()
  }

  #admit(region: Region, at: number, isFirst: boolean): Outcome {
    const { log } = this.#state
    const producer = batchProducerId(region, at)
    const sequenceFirst = batchSequenceFirst(region, at)
    const epoch = batchProducerEpoch(region, at)
    if (epoch < log.producers.epochOf(fenceOf(producer))) return 'fenced'
    if (isKafkaProducer(producer, epoch)) return this.#admitKafka(region, at)
    if (isProxyProducer(producer, epoch)) {
      this.#hasKafkaWrites = true
      this.#state.pinnedUntilMs = this.#state.nowMs + PIN_MS
    }
    // A producer without a name has given batches up, or was forgotten because it had been silent for hours.
    const isBack = isFirst && epoch === 0 && sequenceFirst > log.producers.lastSequence(producer)
    const answer = isBack ? ADMIT : log.producers.check(producer, epoch, sequenceFirst, batchRecordCount(region, at))
    return answer === FENCED ? 'sequence' : this.#apply(answer, region, at)
  }

  #admitKafka(region: Region, at: number): Outcome {
    const { log } = this.#state
    this.#hasKafkaWrites = true
    const [producer, epoch] = [batchProducerId(region, at), batchProducerEpoch(region, at)]
    const [sequenceFirst, recordCount] = [batchSequenceFirst(region, at), batchRecordCount(region, at)]
    const answer = log.producers.check(producer, epoch, sequenceFirst, recordCount, log.dateMs)
    if (answer === UNKNOWN_PRODUCER) return 'unknown-producer'
    return answer === FENCED ? 'fenced' : this.#apply(answer, region, at)
  }

  #apply(answer: number, region: Region, at: number): Outcome {
    const { log } = this.#state
    if (answer === OUT_OF_SEQUENCE) return 'sequence'
    const offset = log.next
    if (answer === ADMIT) log.append(region, batchLength(region, at), this.epoch, at)
    return answer === ADMIT ? offset : answer
  }

  answered(node: number, message: Fed): void {
    if (this.#feeding.answered(node, message)) this.#commit()
  }

  synced(): void {
    this.#commit()
  }

  /** The balancer wants the next lease to have other replicas, or another leader. */
  move(move: Move): void {
    if (!this.isOpen || move.lease !== this.#lease.number || !this.#nextLease.request(move)) return
    this.#nextLease.look()
    this.#feeding.beat(this.#committed)
  }

  /** What the replica has said so far counts no more. */
  damaged(node: number): void {
    if (!this.#lease.copies.includes(node)) return
    this.#feeding.remove(node)
    this.#feeding.add(node)
    this.#feeding.beat(this.#committed)
  }

  /** A replica knows of a newer epoch, and takes nothing more in this lease. */
  refused(node: number, newer: number): void {
    // No failover fences it like that: its files were lost.
    if (newer > this.epoch + 1) this.#nextLease.lost.add(node)
    this.close()
  }

  /** Moves what is committed: a majority of the replicas has it on its disks, this one among them. */
  #commit(): void {
    const { copies } = this.#lease
    const { synced } = this.#state.log
    let committed = this.#committed
    for (let index = 0; index < copies.length; index++) {
      const end = Math.min(this.#syncedBy(copies[index]), synced)
      if (end > committed && this.#hasMajority(end)) committed = end
    }
    if (committed === this.#committed) return
    this.#committed = committed
    this.#state.commit(committed)
    this.#feeding.commit(committed)
    this.#settle()
  }

  #syncedBy(copy: number): number {
    return copy === this.#state.node ? this.#state.log.synced : this.#feeding.syncedBy(copy)
  }

  #hasMajority(end: number): boolean {
    const { copies } = this.#lease
    let count = 0
    for (let index = 0; index < copies.length; index++) if (this.#syncedBy(copies[index]) >= end) count++
    return count >= majorityOf(copies)
  }

  #settle(): void {
    const waiting = this.#waiting
    while (waiting.length > 0 && waiting[0].end <= this.#committed) {
      const { outcomes, done } = waiting.shift()!
      done(outcomes)
    }
  }

  turn(): void {
    const { nowMs, limits } = this.#state
    if (nowMs >= this.#checkAtMs) {
      this.#checkAtMs = nowMs + limits.leaseCheckMs
      if ((this.#isFull && !this.isRefilling) || this.#nextLease.isWanted) this.close()
    }
    if (this.isOpen && this.#nextLease.turn()) this.close()
    // Writers wait until the next leader has everything.
    if (!this.isOpen) this.#feeding.spareNone()
    this.#feeding.pump(this.#committed)
    if (!this.isOpen) this.#maybePropose()
  }

  get #isFull(): boolean {
    const { log, limits, chain } = this.#state
    const lengthening = 2 ** Math.floor(chain.length / LEASES_OF_A_LENGTH)
    return !this.#hasKafkaWrites && log.next - this.#lease.first >= limits.leaseEntriesMax * lengthening
  }

  beat(): void {
    this.#hasProposed = false
    this.#nextLease.look()
    this.#lookAtPrefix()
    if (this.#nextLease.isUrgent) this.close()
    this.#feeding.beat(this.#committed)
  }

  /** See `MissingPrefix`. */
  get isPrefixGone(): boolean {
    return this.#nextLease.prefix.isGone
  }

  #lookAtPrefix(): void {
    const { log, trimmed, services } = this.#state
    const { isGone, isSought, sources } = this.#nextLease.prefix
    if (isGone && log.first > trimmed) services.trim?.(log.first)
    if (!isSought || ++this.#beatsSought !== WARN_BEATS) return
    services.warn?.(
      `this node's replica was trimmed by hand, so readers of offsets ${trimmed} to ${log.first - 1} wait for another one (on nodes ${sources.join(', ')}); start those nodes, or give the records up with 'walrus trim --before ${log.first} --cluster'`,
    )
  }

  /** Takes nothing more, and ends the lease as soon as all is committed. */
  close(): void {
    this.#closedMs ??= this.#state.nowMs
  }

  leave(): void {
    if (this.#nextLease.isWanted) this.close()
  }

  #maybePropose(): void {
    const { log, services } = this.#state
    if (this.#hasProposed) return
    const { nowMs, limits } = this.#state
    const next = this.#nextLease.choose(nowMs < this.#closedMs! + JOIN_BEATS * limits.beatMs)
    if (next === undefined) return
    this.#hasProposed = true
    for (const copy of next.copies) this.#proposed.add(copy)
    services.propose({ number: this.#lease.number + 1, first: log.next, ...next })
  }

  /** Uncommitted batches are refused: their sender learns the outcome from the next leader. */
  end(): void {
    this.close()
    for (const { done } of this.#waiting.splice(0)) done('not-holder')
  }
}
