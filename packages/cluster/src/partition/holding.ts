import {
  ADMIT,
  assert,
  batchLength,
  batchProducerEpoch,
  batchProducerId,
  batchRecordCount,
  batchSequenceFirst,
  FENCED,
  isBatchOfNamed,
  OUT_OF_SEQUENCE,
} from '@walrus-log/core'
import { checkBatches } from './copy-log.js'
import type { CopyState } from './copy-state.js'
import { Feeding } from './feeding.js'
import { type Lease, majorityOf } from './lease.js'
import type { Fed } from './messages.js'
import { NextLease } from './next-lease.js'
import { fenceOf } from './producer-ids.js'
import type { Refusal, Submission } from './submission.js'

/** How long a lease that is to end waits for a node that is about to become a copy, and for a majority. */
const JOIN_BEATS = 2
const STUCK_BEATS = 10
/** After so many leases of a partition they become twice as long: the metadata keeps them all, and is to stay small for good. */
const LEASES_OF_A_LENGTH = 1000

/** Records that are in the log, and not committed yet. */
interface Waiting {
  /** Offset behind them. */
  end: number
  node: number
  producer: number
  /** Sequence behind them. */
  sequence: number
  /** Of the first one, if the sender wants to know it. */
  offset?: number
}

/**
 * The holder of the newest lease: gives records their offsets, and acknowledges what a majority of the copies has on its disks.
 *
 * The lease ends by plan when it is full, or another node is to have it: the holder takes nothing more, waits until a majority of the
 * next copies has all, and asks the metadata for the next lease, again and again, until there is one. It never writes in this one after that.
 *
 * Invariants: `lease.first <= committed <= log.next`; `waiting` is in the order of the log.
 */
export class Holding {
  readonly epoch: number
  readonly #state: CopyState
  readonly #lease: Lease
  readonly #feeding: Feeding
  readonly #nextLease: NextLease
  #committed: number
  #waiting: Waiting[] = []
  /** When it took its last record; undefined: it takes more. */
  #closedMs: number | undefined
  #hasProposed = false
  #checkAtMs: number

  constructor(state: CopyState, lease: Lease) {
    const { log, node, limits, nowMs } = state
    assert(log.next === lease.first, 'a holder has everything before its lease')
    // Where an operator goes on with a copy that was being fed.
    if (log.purged > log.next) log.setPurged(log.next)
    this.epoch = lease.number
    this.#state = state
    this.#lease = lease
    this.#committed = lease.first
    this.#checkAtMs = nowMs + limits.leaseCheckMs
    this.#feeding = new Feeding(state, { epoch: this.epoch, lease: lease.number })
    this.#nextLease = new NextLease(state, lease, this.#feeding)
    for (const copy of lease.copies) if (copy !== node) this.#feeding.add(copy)
    this.beat()
  }

  /** Whether it takes records. */
  get isOpen(): boolean {
    return this.#closedMs === undefined
  }

  /** Copies that have not caught up. */
  get behind(): number[] {
    return this.#lease.copies.filter((copy) => this.#feeding.isBehind(copy))
  }

  /** How many records each copy that answers, or is being made, lacks on its disk. */
  get lags(): [node: number, records: number][] {
    const { log, node } = this.#state
    const others = [...this.#lease.copies, ...this.#nextLease.joining].filter(
      (copy) => copy !== node && this.#feeding.syncedBy(copy) >= 0,
    )
    return others.map((copy) => [copy, Math.max(log.next - this.#feeding.syncedBy(copy), 0)])
  }

  /** See `Feeding`. */
  get isRefilling(): boolean {
    return this.#feeding.isRefilling
  }

  /** Whether it has waited long for a majority to have everything: a recovery may need fewer. */
  get isStuck(): boolean {
    const { nowMs, limits } = this.#state
    return this.#closedMs !== undefined && nowMs > this.#closedMs + STUCK_BEATS * limits.beatMs
  }

  submit(node: number, { producer, batch, isPlaced, isFirst, lease = this.#lease.number }: Submission): void {
    const { log, services } = this.#state
    if (!this.isOpen || lease !== this.#lease.number) return services.settle(node, { producer, refused: 'not-holder' })
    const region = checkBatches(batch, 0)
    const isOne = region !== undefined && batchLength(region, 0) === batch.length
    if (!isOne || !isBatchOfNamed(region, 0) || batchProducerId(region, 0) !== producer)
      return services.settle(node, { producer, refused: 'malformed' })
    const sequenceFirst = batchSequenceFirst(region, 0)
    const recordCount = batchRecordCount(region, 0)
    const epoch = batchProducerEpoch(region, 0)
    const sequence = sequenceFirst + recordCount
    const refuse = (refused: Refusal): void =>
      services.settle(node, { producer, refused, ...(isPlaced && { refusedAt: sequence }) })
    if (epoch < log.producers.epochOf(fenceOf(producer))) return refuse('fenced')
    // A producer without a name has given batches up, or was forgotten because it had been silent for hours.
    const isBack = isFirst === true && epoch === 0 && sequenceFirst > log.producers.lastSequence(producer)
    const answer = isBack ? ADMIT : log.producers.check(producer, epoch, sequenceFirst, recordCount)
    if (answer === OUT_OF_SEQUENCE || answer === FENCED) return refuse('sequence')
    if (answer === ADMIT) log.append(region, batch.length, this.epoch)
    else if (this.#waiting.some((one) => one.producer === producer && one.sequence >= sequence)) return
    // What is there already is committed at the latest with all that is there now.
    const offset = answer === ADMIT ? log.next - recordCount : answer
    this.#waiting.push({ end: log.next, node, producer, sequence, ...(isPlaced && { offset }) })
    if (answer !== ADMIT) this.#settle()
  }

  answered(node: number, message: Fed): void {
    if (this.#feeding.answered(node, message)) this.#commit()
  }

  synced(): void {
    this.#commit()
  }

  /** What the copy has said so far counts no more. */
  damaged(node: number): void {
    if (!this.#lease.copies.includes(node)) return
    this.#feeding.remove(node)
    this.#feeding.add(node)
    this.#feeding.beat(this.#committed)
  }

  /** A copy knows of a newer epoch, and takes nothing more in this lease. */
  refused(node: number, newer: number): void {
    // No recovery fences it like that: its files were lost.
    if (newer > this.epoch + 1) this.#nextLease.lost.add(node)
    this.close()
  }

  /** Moves what is committed: a majority of the copies has it on its disks, this one among them. */
  #commit(): void {
    const { log, node } = this.#state
    const { copies } = this.#lease
    const ends = copies.map((copy) => (copy === node ? log.synced : this.#feeding.syncedBy(copy)))
    ends.sort((one, other) => other - one)
    const committed = Math.min(ends[majorityOf(copies) - 1], log.synced)
    if (committed <= this.#committed) return
    this.#committed = committed
    this.#state.commit(committed)
    this.#settle()
  }

  #settle(): void {
    const count = this.#waiting.findIndex(({ end }) => end > this.#committed)
    const settled = this.#waiting.splice(0, count === -1 ? this.#waiting.length : count)
    // The last one of a producer speaks for those before it.
    const last = new Map<number, Waiting & { places: [number, number][] }>()
    for (const waiting of settled) {
      const places = last.get(waiting.producer)?.places ?? []
      if (waiting.offset !== undefined) places.push([waiting.sequence, waiting.offset])
      last.set(waiting.producer, { ...waiting, places })
    }
    for (const { node, producer, sequence, places } of last.values())
      this.#state.services.settle(node, { producer, sequence, ...(places.length > 0 && { places }) })
  }

  turn(): void {
    const { nowMs, limits } = this.#state
    this.#feeding.pump(this.#committed)
    if (nowMs >= this.#checkAtMs) {
      this.#checkAtMs = nowMs + limits.leaseCheckMs
      if ((this.#isFull && !this.isRefilling) || this.#nextLease.isWanted) this.close()
    }
    if (!this.isOpen) this.#maybePropose()
  }

  get #isFull(): boolean {
    const { log, limits, chain } = this.#state
    const lengthening = 2 ** Math.floor(chain.length / LEASES_OF_A_LENGTH)
    return log.next - this.#lease.first >= limits.leaseEntriesMax * lengthening
  }

  beat(): void {
    this.#hasProposed = false
    this.#nextLease.look()
    if (this.#nextLease.isCopyRemoved) this.close()
    this.#feeding.beat(this.#committed)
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
    services.propose({ number: this.#lease.number + 1, first: log.next, ...next })
  }

  /** What is not committed is refused: whoever sent it finds out from the next holder. */
  end(): void {
    this.close()
    const waiting = new Map(this.#waiting.map(({ node, producer }) => [producer, node]))
    this.#waiting = []
    for (const [producer, node] of waiting) this.#state.services.settle(node, { producer, refused: 'not-holder' })
  }
}
