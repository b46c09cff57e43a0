import type { QueueLog } from '../protocol/messages.js'
import { DONE, FREE, type JobTable, NUMBER } from './job-table.js'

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
/** For a larger job, `QueueReserve` sets room for one copy aside. */
const LARGE_BYTES = 8 * 1024 * 1024
/** Kept with that room, for the entries that are written until cleaning reaches the job. */
const LARGE_MARGIN_BYTES = 1024 * 1024

/**
 * What a queue may still write on a full disk. Pure.
 *
 * As the reserve runs out, starts, results and copies stop first, which leaves room for expiry and `clear`. Without even that, the service writes
 * nothing, and only answers questions. No trim can pass a job without its copy, so the room for that of a large job is kept from all other uses.
 */
export class QueueRoom {
  /** As of the last `update`. Infinite while the disk has room. */
  bytes = Number.POSITIVE_INFINITY
  /** What starts, results and copies may take. */
  spareBytes = Number.POSITIVE_INFINITY
  /** What only the copy of a large job may take. */
  keptBytes = 0
  /** Whether there is no room for any entry. */
  isExhausted = false
  /** Set it if the disk may have more room than the reserve knows. */
  isRefillDue = false
  readonly #reserve: QueueLog['reserve']
  /** The largest job that would be copied, or -1 if none is large. Undefined while the disk has room, because only then are jobs added. */
  #largest: number | undefined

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

  update(table: JobTable): void {
    const { size } = table
    this.bytes = this.#reserve?.roomBytes ?? Number.POSITIVE_INFINITY
    const entryBytes = ENTRY_BYTES_MIN + Math.min(REMOVAL_BYTES * size, TURN_REMOVALS_BYTES)
    this.isExhausted = this.bytes < entryBytes
    this.spareBytes = this.bytes - entryBytes - ENTRY_BYTES_MIN - Math.min(REMOVAL_BYTES * size, CLEARING_BYTES_MAX)
    if (!this.isShort) this.#largest = undefined
    const largeBytes = this.isShort ? this.#largestBytes(table) : 0
    this.keptBytes = largeBytes > 0 && largeBytes < this.spareBytes ? largeBytes + LARGE_MARGIN_BYTES : 0
    this.spareBytes -= this.keptBytes
  }

  /** Scans the table only when the disk has become full, and when the largest job has gone. */
  #largestBytes(table: JobTable): number {
    if (this.#largest === -1) return 0
    let bytes = this.#largest === undefined ? 0 : copiedBytesOf(table, table.slotOf(this.#largest))
    if (bytes > 0) return bytes
    this.#largest = -1
    for (let slot = 0; slot < table.slotsEnd; slot++) {
      if (copiedBytesOf(table, slot) <= Math.max(bytes, LARGE_BYTES)) continue
      bytes = table.bytesOf(slot)
      this.#largest = table.double(slot, NUMBER)
    }
    return bytes
  }

  /** Like `spend`, for the copy of a job. */
  spendOnCopy(bytes: number): boolean {
    if (bytes > LARGE_BYTES) {
      this.spareBytes += this.keptBytes
      this.keptBytes = 0
    }
    return this.spend(bytes)
  }

  /** Counts the bytes against the turn's entry. Returns false if they do not fit. */
  spend(bytes: number): boolean {
    if (bytes > Math.max(this.spareBytes, 0)) return false
    this.spareBytes -= bytes
    return true
  }
}

/** A done job expires if there is no room for its copy. */
const copiedBytesOf = (table: JobTable, slot: number): number =>
  slot < 0 || table.stateOf(slot) === FREE || table.stateOf(slot) === DONE ? 0 : table.bytesOf(slot)
