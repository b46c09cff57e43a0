import type { QueueLog } from '../../common/queue.js'
import type { JobTable } from './job-table.js'

/** The smallest entry may need a new segment and its index. */
const ENTRY_BYTES_MIN = 16 * 1024
/** What an entry takes to remove a job. */
const REMOVAL_BYTES = 6
/** What it takes to hide a job instead. */
const HIDING_BYTES = 32
/** Enough for the removals of one turn. */
const TURN_REMOVALS_BYTES = 256 * 1024
/** Enough to remove the jobs of a few segments, whose trim then makes room for more. */
const CLEARING_BYTES_MAX = 2 * 1024 * 1024

/**
 * What a queue may still write on a full disk. Pure.
 *
 * As the reserve runs out, starts, results and copies stop first, which leaves room for expiry and `clear`. Without even that, the service writes
 * nothing, and only answers questions.
 */
export class QueueRoom {
  /** As of the last `update`. Infinite while the disk has room. */
  bytes = Number.POSITIVE_INFINITY
  /** What starts, results and copies may take. */
  spareBytes = Number.POSITIVE_INFINITY
  /** Whether there is no room for any entry. */
  isExhausted = false
  /** Set it if the disk may have more room than the reserve knows. */
  isRefillDue = false
  readonly #reserve: QueueLog['reserve']

  constructor(reserve: QueueLog['reserve']) {
    this.#reserve = reserve
  }

  get isShort(): boolean {
    return this.bytes !== Number.POSITIVE_INFINITY
  }

  /** Whether the disk has become full, or has got room, since the last `update`. */
  get isStale(): boolean {
    return this.isShort === (this.#reserve?.roomBytes === undefined)
  }

  /** A started job needs room for its outcome too. */
  get allowsStarts(): boolean {
    return this.spareBytes > ENTRY_BYTES_MIN
  }

  /** How many jobs a turn may hide. Even the smallest entry has room for some. */
  get hidesMax(): number {
    return (ENTRY_BYTES_MIN / 2 + Math.max(this.spareBytes, 0)) / HIDING_BYTES
  }

  /** Returns a promise if the turn must wait for the reserve to be refilled. Call `update` afterwards. */
  maybeRefill(): Promise<void> | undefined {
    if (this.#reserve?.roomBytes === undefined || (this.allowsStarts && !this.isRefillDue)) return undefined
    this.isRefillDue = false
    return this.#reserve.refill()
  }

  update({ size }: JobTable): void {
    this.bytes = this.#reserve?.roomBytes ?? Number.POSITIVE_INFINITY
    const entryBytes = ENTRY_BYTES_MIN + Math.min(REMOVAL_BYTES * size, TURN_REMOVALS_BYTES)
    this.isExhausted = this.bytes < entryBytes
    this.spareBytes = this.bytes - entryBytes - ENTRY_BYTES_MIN - Math.min(REMOVAL_BYTES * size, CLEARING_BYTES_MAX)
  }

  /** Counts the bytes against the turn's entry. Returns false if they do not fit. */
  spend(bytes: number): boolean {
    if (bytes > Math.max(this.spareBytes, 0)) return false
    this.spareBytes -= bytes
    return true
  }
}
