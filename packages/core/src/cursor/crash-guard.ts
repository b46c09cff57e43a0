// Finds the record that crashes a consumer's process. As long as nothing crashes, this needs no commit per record.

import { type CursorMarks, HAS_CRASHED, RUNS_ALONE } from './marks.js'
import { type Delivery, INTERRUPTED, type OpenRecords } from './open-records.js'
import type { ReadyRecords } from './ready-queues.js'

/** Tracks the first handler calls in a newly assigned partition. Any record that crashed the previous owner is likely among them. */
interface Watch {
  /** Whether the calls run one at a time. */
  isIsolating: boolean
  startsLeft: number
  /** How many watched calls are running, and the highest call number among them. */
  running: number
  numberMax: number
}

/**
 * A crash leaves no trace, so a partition's owner marks the cursor before it makes a risky call. Pure.
 *
 *   cursor at assignment                         the new owner
 *   no marks                                     commits `isWatched`, runs at full speed, and clears it after the first calls
 *   `isWatched`                                  runs the first calls alone, each after committing its `RUNS_ALONE`
 *   `RUNS_ALONE` for a record                    runs that record alone again, without counting a failure
 *   `RUNS_ALONE` and `HAS_CRASHED` for a record  reports a failed attempt to the caller, which retries or dead-letters it
 *
 * So a single kill costs nothing, and a record is blamed only for two consecutive crashes during which nothing else ran.
 *
 * Invariants:
 *
 *   a call with `RUNS_ALONE` starts only after that mark is durable, and while no other call is running
 *   no other call starts until its outcome is durable
 */
export class CrashGuard<Item> {
  readonly #watchedCalls: number
  readonly #watches = new Map<OpenRecords<Item>, Watch>()
  /** Partitions that this consumer lost while it was still running. The marks that it left in their cursors do not indicate a crash. */
  readonly #lost = new Set<number>()
  /** A record that was taken from the queues, and starts before any other. */
  #next: Delivery<Item> | undefined
  #alone: Delivery<Item> | undefined
  /** The partition in which a mark was removed in memory, but may still be in the durable cursor. */
  #unmarked: OpenRecords<Item> | undefined
  /** See `suspect`. */
  #suspect: Delivery<Item> | undefined
  #isAdmitted = false

  /** `repeatsMax` is how many attempts may be repeated after a crash. One more call is watched, since a retry may precede the bad record. */
  constructor(repeatsMax: number) {
    this.#watchedCalls = repeatsMax + 1
  }

  assign(open: OpenRecords<Item>, marks: CursorMarks | undefined): void {
    const wasLost = this.#lost.delete(open.partition)
    open.restoreSuspicions(marks)
    let isIsolating = open.isWatched
    let isInterrupted = false
    for (const delivery of open.suspects()) {
      if ((delivery.suspicion & RUNS_ALONE) === 0) continue
      isIsolating = false
      if (wasLost) unmark(delivery)
      else if (delivery.hasCrashed) {
        delivery.suspicion |= INTERRUPTED
        isInterrupted = true
      } else open.suspect(delivery, HAS_CRASHED)
    }
    // Run calls one at a time, or a second bad record could crash every owner before the first bad record is reported.
    isIsolating ||= isInterrupted
    this.#watches.set(open, { isIsolating, startsLeft: this.#watchedCalls, running: 0, numberMax: 0 })
  }

  get hasNext(): boolean {
    return this.#next !== undefined
  }

  /** Whether the next record has `RUNS_ALONE`, so that a crash would count against it although it has not started. */
  get isNextMarked(): boolean {
    return this.#next !== undefined && (this.#next.suspicion & RUNS_ALONE) !== 0
  }

  /** Whether no call can start until the `running` ones have ended. */
  awaitsCalls(running: number): boolean {
    const next = this.#next
    if (next === undefined || running === 0) return this.#alone !== undefined
    return next.suspicion !== 0 || this.#watches.get(next.of)?.isIsolating === true
  }

  /** Whether calls are blocked until the next commit. */
  get awaitsCommit(): boolean {
    return this.#unmarked !== undefined || this.#next?.of.isSettled === false
  }

  /**
   * The record that would be blamed for the next crash, until its outcome is durable. It starts only after `admit`, so that the caller can
   * first hold back the other consumers in its process.
   */
  get suspect(): Delivery<Item> | undefined {
    return this.#suspect
  }

  admit(suspect: Delivery<Item>): void {
    if (suspect === this.#suspect) this.#isAdmitted = true
  }

  /** Returns the record to start as call `number`, if any. `running` is the number of calls in progress. */
  take(ready: ReadyRecords<Item>, running: number, number: number): Delivery<Item> | undefined {
    if (this.#alone !== undefined || this.#unmarked !== undefined) return undefined
    const delivery = this.#next ?? ready.take()
    if (delivery === undefined) return undefined
    const watch = this.#watches.size > 0 ? this.#watches.get(delivery.of) : undefined
    if (watch === undefined && delivery.suspicion === 0 && this.#next === undefined) return delivery
    this.#next = delivery
    if (watch !== undefined && !delivery.of.isWatched) this.#beginWatches()
    const isAlone = delivery.suspicion !== 0 || watch?.isIsolating === true
    if (isAlone && (running > 0 || !this.#maybeMark(delivery))) return undefined
    if (!delivery.of.isSettled) return undefined
    this.#next = undefined
    if (isAlone) this.#alone = delivery
    if (watch !== undefined && watch.startsLeft > 0) {
      watch.startsLeft--
      watch.running++
      watch.numberMax = number
    }
    return delivery
  }

  /** Marks all partitions that have records as watched, so that one commit covers them all. */
  #beginWatches(): void {
    for (const open of this.#watches.keys()) if (open.loaded > 0) open.watch(true)
  }

  /** Sets `RUNS_ALONE` unless the record still awaits `admit`. Returns whether it is set. */
  #maybeMark(delivery: Delivery<Item>): boolean {
    if ((delivery.suspicion & RUNS_ALONE) !== 0) return true
    if (delivery.hasCrashed) this.#suspect = delivery
    if (delivery.hasCrashed && !this.#isAdmitted) return false
    delivery.of.suspect(delivery, delivery.suspicion | RUNS_ALONE)
    return true
  }

  /** Call after the attempt's outcome has been recorded in its partition. */
  ended(delivery: Delivery<Item>): void {
    const { of: open, isInterrupted } = delivery
    if (delivery === this.#alone) {
      open.suspect(delivery, isInterrupted ? HAS_CRASHED : 0)
      this.#alone = undefined
      this.#unmarked = open
    }
    const watch = this.#watches.size > 0 ? this.#watches.get(open) : undefined
    if (watch === undefined) return
    if (delivery.number <= watch.numberMax) watch.running--
    if (isInterrupted) Object.assign(watch, { isIsolating: false, startsLeft: this.#watchedCalls })
    if (open.count > 0 && (watch.startsLeft > 0 || watch.running > 0)) return
    this.#watches.delete(open)
    open.watch(false)
  }

  /** Call when a commit is durable. */
  committed(): void {
    if (this.#unmarked?.isSettled) this.#endAlone()
  }

  /** Unmarks and returns the record that was to start next. With `open`, does so only if the record is in that partition. */
  takeBack(open?: OpenRecords<Item>): Delivery<Item> | undefined {
    const next = this.#next
    if (next === undefined || (open !== undefined && next.of !== open)) return undefined
    this.#next = undefined
    unmark(next)
    this.#endAlone()
    if (!next.of.isSettled) this.#unmarked = next.of
    return next
  }

  /** Clears the marks for the final commit before an orderly release. If calls were running one at a time, `isWatched` stays set. */
  release(open: OpenRecords<Item>): void {
    for (const delivery of open.suspects()) unmark(delivery)
    if (this.#watches.get(open)?.isIsolating === false) open.watch(false)
    this.#watches.delete(open)
  }

  /** Call when the partition has been given to another member. */
  revoke(open: OpenRecords<Item>): void {
    if (this.#alone?.of === open || this.#unmarked === open) {
      this.#lost.add(open.partition)
      this.#endAlone()
    }
    this.#watches.delete(open)
  }

  #endAlone(): void {
    this.#alone = undefined
    this.#unmarked = undefined
    this.#suspect = undefined
    this.#isAdmitted = false
  }
}

/** Clears `RUNS_ALONE`, unless a crashed owner left the mark and the crash has not been reported yet. */
function unmark<Item>(delivery: Delivery<Item>): void {
  if (!delivery.isInterrupted) delivery.of.suspect(delivery, delivery.suspicion & ~RUNS_ALONE)
}
