/**
 * Paces records in bursts, one per tick, so that the sender can sleep in between. Latency is measured from when a record was due, not from
 * when it was sent, which avoids coordinated omission. The drivers in other languages duplicate this logic.
 */

const TICK_MS = 1

export class Schedule {
  readonly recordsPerTick: number
  readonly tickMs: number

  constructor(recordsPerSecond: number) {
    // The burst size is an integer, so that rounding cannot make the sender and the reader disagree.
    this.recordsPerTick = Math.max(1, Math.round((recordsPerSecond * TICK_MS) / 1000))
    this.tickMs = (this.recordsPerTick / recordsPerSecond) * 1000
  }

  /** The number of records due within `ms` of the start. */
  dueAt(ms: number): number {
    return (Math.floor(ms / this.tickMs) + 1) * this.recordsPerTick
  }

  /** When record `index` is due, in milliseconds from the start. */
  msOf(index: number): number {
    return Math.floor(index / this.recordsPerTick) * this.tickMs
  }
}
