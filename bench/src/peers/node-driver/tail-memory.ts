import { BUCKETS, bucketOf } from '../latencies.js'
import type { Schedule } from '../schedule.js'

const START_MS_AT = 0
const TICK_MS_AT = 1
const TICK_RECORDS_AT = 2
const FIRST_AT = 3
const FLOATS = 4

/**
 * Memory shared by the producer and the tailing reader. Invariant: the schedule changes only while no record is in flight, so every record
 * is sent and received under the same schedule.
 */
export class TailMemory {
  readonly buffer: SharedArrayBuffer
  readonly #floats: Float64Array
  /** 64 bits, because an hour's run has billions of records. */
  readonly #received: BigInt64Array
  readonly #buckets: Float64Array

  constructor(buffer = new SharedArrayBuffer(8 * (FLOATS + 1 + BUCKETS))) {
    this.buffer = buffer
    this.#floats = new Float64Array(buffer, 0, FLOATS)
    this.#received = new BigInt64Array(buffer, 8 * FLOATS, 1)
    this.#buckets = new Float64Array(buffer, 8 * (FLOATS + 1))
  }

  get received(): number {
    return Number(Atomics.load(this.#received, 0))
  }

  /** Called by the producer. Resets the histogram, and measures further latencies against this schedule. */
  begin({ tickMs, recordsPerTick }: Schedule, startMs: number, first: number): void {
    this.#buckets.fill(0)
    this.#floats[TICK_MS_AT] = tickMs
    this.#floats[TICK_RECORDS_AT] = recordsPerTick
    this.#floats[FIRST_AT] = first
    this.#floats[START_MS_AT] = startMs
  }

  get buckets(): number[] {
    return Array.from(this.#buckets)
  }

  /** Called by the reader. Records of the same burst were due together, so they go into the same bucket. */
  receive(records: number, nowMs: number): void {
    const [startMs, tickMs, recordsPerTick, first] = this.#floats
    const received = this.received
    if (startMs > 0) {
      for (let index = received - first, end = index + records; index < end; ) {
        const tick = Math.floor(index / recordsPerTick)
        const next = Math.min(end, (tick + 1) * recordsPerTick)
        this.#buckets[bucketOf(nowMs - startMs - tick * tickMs)] += next - index
        index = next
      }
    }
    Atomics.store(this.#received, 0, BigInt(received + records))
  }
}
