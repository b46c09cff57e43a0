import { assert } from '../errors.js'
import { type Cursor, type CursorMarks, cursorWithin, OPEN_RECORDS_MAX } from './marks.js'

/** When a consumer's cursors are made durable. */
export type CheckpointPolicy = 'each' | { every: number } | 'manual'

/** The consumer's progress in one partition. */
interface Position {
  partition: number
  generation: number
  /** The next record to deliver. */
  next: number
  /** All records before this offset are handled. */
  handled: number
  /** The offsets of the last started commit and of the last durable one. */
  begun: number
  durable: number
  /** While this equals `handled`, no record was handed out since the durable commit: the cursor has only skipped offsets. */
  skippedTo: number
  /** The cursor's marks when the partition was granted. `each` takes them over. Otherwise the next commit drops them, unless the consumer `keepsMarks`. */
  marks: CursorMarks | undefined
}

/** A value that differs from every real offset. It forces the next commit to write the cursor. */
const NO_OFFSET = -1

const hasUncommitted = ({ handled, durable, skippedTo }: Position): boolean =>
  handled !== durable && handled !== skippedTo

const NO_MARKS: CursorMarks = { end: 0, open: [], retries: [], failed: 0, dead: 0 }

/** The marks that show a sink's retries and totals. They never say that a record after `handled` is handled. */
function shownMarks(handled: number, marks: CursorMarks): CursorMarks | undefined {
  const { failed, dead } = marks
  const retries: number[] = []
  for (let at = 0; at < marks.retries.length && marks.retries[at] < handled + OPEN_RECORDS_MAX; at += 3)
    if (marks.retries[at] >= handled) retries.push(marks.retries[at], marks.retries[at + 1], marks.retries[at + 2])
  if (retries.length + failed === 0) return undefined
  const end = retries.length === 0 ? handled : retries.at(-3)! + 1
  return { end, open: end === handled ? [] : [handled, end], retries, failed, dead }
}

/** A commit in flight, whose cursors are written together. */
export interface CursorCommit {
  cursors: (Cursor & { partition: number; generation: number })[]
  /** The number of delivered records that it covers. */
  readonly covers: number
}

/**
 * Tracks which records a consumer has handed out, handled and durably committed. Decides when a commit is due, and how many records may be
 * handed out before then. Pure.
 *
 * The counters count the records that this consumer has handed out. Invariants:
 *
 *   durable <= begun <= handled <= handedOut
 *   'each':      records are handed out only while durable = handled, so a record is never redelivered once its successor has been
 *   { every }:   handedOut - durable <= every, which bounds the number of redelivered records
 */
export class ConsumerProgress {
  readonly #checkpoint: CheckpointPolicy
  readonly #positions = new Map<number, Position>()
  #handedOut = 0
  #handled = 0
  #begun = 0
  #durable = 0
  /** Whether a partition moved to another member while some of its records were handled but not committed. */
  #hasLost = false
  /** Whether a partition was revoked with records in flight. If those records are later handled rather than put back, `#hasLost` is set. */
  #hasLostInFlight = false
  /**
   * Set if records pass through streams. Streams buffer, so a request for more does not imply that earlier records are handled.
   * Records then count as handled only after `handleAll`, and any number of them may be redelivered.
   */
  isStreamed = false
  /** Set for `eachBatch`, whose cursors show its failures. */
  keepsMarks = false

  constructor(checkpoint: CheckpointPolicy) {
    this.#checkpoint = checkpoint
  }

  /** Adds a partition whose durable cursor is at `offset`. */
  assign(partition: number, generation: number, offset: number, marks?: CursorMarks): void {
    const offsets = { next: offset, handled: offset, begun: offset, durable: offset, skippedTo: NO_OFFSET }
    this.#positions.set(partition, { partition, generation, ...offsets, marks })
  }

  /** Removes a partition. Its uncommitted records are redelivered to the next owner. */
  revoke(partition: number): void {
    const position = this.#position(partition)
    if (hasUncommitted(position)) this.#hasLost = true
    if (position.next !== position.handled) this.#hasLostInFlight = true
    this.#positions.delete(partition)
  }

  next(partition: number): number {
    return this.#position(partition).next
  }

  /** Notes that `count` records were handed out, the last of them before offset `next`. */
  handOut(partition: number, next: number, count: number): void {
    this.#position(partition).next = next
    this.#handedOut += count
  }

  /** Skips the offsets before `next`, which have no record, or one that is addressed to another group. */
  passTo(partition: number, next: number): void {
    const position = this.#position(partition)
    if (position.handled === position.next) {
      if (!hasUncommitted(position)) position.skippedTo = next
      position.handled = next
    }
    position.next = next
  }

  /** The cursor to pass to the partition's next owner, and whether it is durable. */
  handOver(partition: number): { cursor: Cursor; isDurable: boolean } {
    const { handled, durable, marks } = this.#position(partition)
    const cursor = cursorWithin({ offset: handled, marks }, handled, Number.POSITIVE_INFINITY)
    return { cursor, isDurable: handled === durable }
  }

  /** Whether the partition (by default, any partition) has records that are handed out but not handled. */
  isInFlight(partition?: number): boolean {
    if (partition === undefined) return [...this.#positions.keys()].some((each) => this.isInFlight(each))
    const position = this.#position(partition)
    return position.next !== position.handled
  }

  /** Call when the application asks for more records. */
  handle(): void {
    if (!this.isStreamed) this.handleAll()
  }

  /** Marks all records that were handed out as handled. */
  handleAll(): void {
    this.#handled = this.#handedOut
    this.#hasLost ||= this.#hasLostInFlight
    this.#hasLostInFlight = false
    for (const position of this.#positions.values()) position.handled = position.next
  }

  /**
   * For a batch that is handled in parts: marks the partition's records before `offset` as handled, or all of them. `retries` replaces the
   * triples of `CursorMarks`.
   */
  handleBefore(partition: number, offset: number | undefined, retries: number[]): void {
    const position = this.#position(partition)
    const { handled, next, marks = NO_MARKS } = position
    // A trim may have moved the position past records of the batch.
    position.handled = Math.max(offset ?? next, handled)
    assert(position.handled <= next, 'handled <= next')
    if (retries.length + marks.retries.length === 0) return
    position.marks = { ...marks, retries }
    position.begun = NO_OFFSET
  }

  countFailure(partition: number, isDeadLetter: boolean): void {
    const position = this.#position(partition)
    const marks = position.marks ?? NO_MARKS
    position.marks = { ...marks, failed: marks.failed + 1, dead: marks.dead + Number(isDeadLetter) }
    position.begun = NO_OFFSET
  }

  /** Rewinds to hand out the unhandled records again. Returns the partitions that have to be reread. */
  putBack(): number[] {
    this.#handedOut = this.#handled
    this.#hasLostInFlight = false
    const again: number[] = []
    for (const position of this.#positions.values()) {
      if (position.next === position.handled) continue
      position.next = position.handled
      again.push(position.partition)
    }
    return again
  }

  /** Like `putBack`, but only for the partition's last record, which is at `offset`. Does nothing if that record is handled. */
  putBackLast(partition: number, offset: number): void {
    const position = this.#position(partition)
    if (offset < position.handled || position.next === position.handled) return
    position.next = offset
    this.#handedOut--
  }

  /** Moves to another offset. The partition's earlier records no longer count as in flight. */
  seek(partition: number, offset: number): void {
    const position = this.#position(partition)
    position.next = offset
    position.handled = offset
    if (position.marks === undefined) return
    const marks = this.keepsMarks ? { ...position.marks, retries: [] } : undefined
    Object.assign(position, { marks, begun: NO_OFFSET, durable: NO_OFFSET })
  }

  /** How many records may be handed out now. If 0, wait for the pending commit. */
  get mayHandOut(): number {
    if (this.#checkpoint === 'manual' || this.isStreamed) return Number.POSITIVE_INFINITY
    if (this.#checkpoint === 'each') return this.#handled > this.#durable ? 0 : Number.POSITIVE_INFINITY
    return Math.max(this.#checkpoint.every - (this.#handedOut - this.#durable), 0)
  }

  /** The value that `mayHandOut` will have once all records in flight are handled and the required commits are durable. */
  get mayHandOutNext(): number {
    if (typeof this.#checkpoint === 'string') return Number.POSITIVE_INFINITY
    const open = this.#handedOut - this.#durable
    if (open < this.#checkpoint.every) return this.#checkpoint.every - open
    // A commit in flight makes room only for as many records as it covers. A new commit would cover every record handed out.
    return this.#checkpoint.every - (this.#begun > this.#durable ? this.#handedOut - this.#begun : 0)
  }

  /** Whether to start a commit. Commits start early enough that delivery rarely has to wait for one. */
  get isCommitDue(): boolean {
    if (this.#checkpoint === 'manual') return false
    const open = this.#handled - this.#begun
    return open > 0 && (this.#checkpoint === 'each' || open >= Math.ceil(this.#checkpoint.every / 2))
  }

  /** Whether a partition was revoked with records that were handed out but neither committed nor put back. Resets the flag. */
  takeLost(): boolean {
    const hasLost = this.#hasLost || this.#hasLostInFlight
    this.#hasLost = false
    this.#hasLostInFlight = false
    return hasLost
  }

  /** Starts a commit of all handled records. Returns undefined if no cursor has moved. Only one commit may be in flight. */
  maybeBegin(): CursorCommit | undefined {
    const cursors: CursorCommit['cursors'] = []
    for (const position of this.#positions.values()) {
      if (position.handled === position.begun) continue
      position.begun = position.handled
      const { partition, generation, handled: offset } = position
      const marks = this.keepsMarks && position.marks !== undefined ? shownMarks(offset, position.marks) : undefined
      cursors.push(marks === undefined ? { partition, generation, offset } : { partition, generation, offset, marks })
    }
    this.#begun = this.#handled
    if (cursors.length > 0) return { cursors, covers: this.#begun }
    // No cursor has moved: any progress was in revoked partitions, or was undone by a seek.
    this.#durable = this.#begun
    return undefined
  }

  /** Call when the commit is durable. */
  end(commit: CursorCommit): void {
    assert(commit.covers <= this.#begun, 'durable <= begun')
    this.#durable = Math.max(this.#durable, commit.covers)
    for (const { partition, generation, offset } of commit.cursors) {
      const position = this.#positions.get(partition)
      if (position?.generation === generation) position.durable = offset
    }
  }

  /** Call when the commit has failed. The next commit covers its records again. */
  fail(): void {
    this.#begun = this.#durable
    for (const position of this.#positions.values()) position.begun = position.durable
  }

  #position(partition: number): Position {
    const position = this.#positions.get(partition)
    assert(position !== undefined, `partition ${partition} is assigned to this consumer`)
    return position
  }
}
