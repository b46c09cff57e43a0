// Finds out whether a segment writer stays busy, and with which partitions. Pure: the writer passes the times of its passes.

import { COUNTER_SYNC_BUSY_MS, SYNC_COUNTERS_AT, SYNC_THREADS_MAX, syncThreadAt } from '../../runtime/memory/layout.js'

/** A busy writer's report about one period. */
export interface WriterLoad {
  periodMs: number
  /** The busy share of the period, from `BUSY_SHARE` to 1. */
  share: number
  /** How much of `share` each partition that was written caused, busiest first. */
  partitions: { slot: number; share: number }[]
}

/** Above this share of its time, a writer's queues grow with every burst. */
export const BUSY_SHARE = 0.7
/** The first period is shorter than the start of a thread. It doubles after each report, so that reports are rare if no move helps. */
export const PERIOD_MS_MIN = 20
const PERIOD_MS_MAX = 1280
/** A period also lasts until this much was written, so that one slow call does not count as load. */
const PERIOD_BYTES_MIN = 4 * 1024 * 1024
/** A write costs about as much as copying this many bytes. */
const WRITE_COST_BYTES = 8 * 1024
/** Writes of more than this are bulk. Small ones share their syncs, and a second writer would only double the number of those. */
const BULK_BYTES = 256 * 1024

/**
 * A writer is busy while it takes and writes batches. Waiting for syncs counts only under a bulk load: in the writer's own thread, or in
 * its sync threads if they have more partitions than they can sync at once.
 *
 * Invariant: `#bytes` is the sum of `#bytesBySlot`.
 */
export class LoadMeter {
  /** Returns the total time that the sync threads have been busy. */
  readonly #syncBusyMs: () => number
  readonly #bytesBySlot = new Map<number, number>()
  #bytes = 0
  #passBytes = 0
  #busyMs = 0
  #periodMs = PERIOD_MS_MIN
  #beganMs = 0
  #syncBusyMsBefore = 0

  constructor(syncBusyMs: () => number) {
    this.#syncBusyMs = syncBusyMs
  }

  noteWrite(slot: number, bytes: number): void {
    this.#passBytes += bytes
    this.#bytes += bytes + WRITE_COST_BYTES
    this.#bytesBySlot.set(slot, (this.#bytesBySlot.get(slot) ?? 0) + bytes + WRITE_COST_BYTES)
  }

  /** Ends a pass, which wrote until `writtenMs` and then settled. Returns a report if that ends a busy period. */
  endPass(beganMs: number, writtenMs: number, nowMs: number): WriterLoad | undefined {
    this.#busyMs += (this.#passBytes > BULK_BYTES ? nowMs : writtenMs) - beganMs
    this.#passBytes = 0
    const periodMs = nowMs - this.#beganMs
    if (periodMs < this.#periodMs || this.#bytes < PERIOD_BYTES_MIN) return undefined
    const share = Math.min(Math.max(this.#busyMs, this.#bulkSyncMs()) / periodMs, 1)
    const load = share < BUSY_SHARE ? undefined : { periodMs, share, partitions: this.#sharesOf(share) }
    this.begin(nowMs, load && Math.min(2 * this.#periodMs, PERIOD_MS_MAX))
    return load
  }

  /** Begins a period. Call it when partitions have moved. */
  begin(nowMs: number, periodMs = PERIOD_MS_MIN): void {
    this.#bytesBySlot.clear()
    this.#bytes = 0
    this.#busyMs = 0
    this.#periodMs = periodMs
    this.#beganMs = nowMs
    this.#syncBusyMsBefore = this.#syncBusyMs()
  }

  #bulkSyncMs(): number {
    let count = 0
    for (const bytes of this.#bytesBySlot.values()) if (bytes > BULK_BYTES) count++
    return count > SYNC_THREADS_MAX ? (this.#syncBusyMs() - this.#syncBusyMsBefore) / SYNC_THREADS_MAX : 0
  }

  #sharesOf(share: number): WriterLoad['partitions'] {
    const partitions = Array.from(this.#bytesBySlot, ([slot, bytes]) => ({
      slot,
      share: (share * bytes) / this.#bytes,
    }))
    return partitions.sort((one, other) => other.share - one.share)
  }
}

/** The total time that a writer's sync threads have been busy. */
export function syncBusyMsOf(doubles: Float64Array, writer: number): number {
  let busyMs = 0
  for (let thread = 0; thread < SYNC_THREADS_MAX; thread++)
    busyMs += doubles[((syncThreadAt(writer, thread) + SYNC_COUNTERS_AT) >>> 1) + COUNTER_SYNC_BUSY_MS]
  return busyMs
}
