import type { BackendPartition } from '../backend.js'
import type { ReadPace } from './pacing.js'
import { visitVisible } from './visible-end.js'

export interface TimedRecord {
  readonly offset: number
  readonly timestamp: number
  readonly leaderEpoch: number
}

const READ_BYTES = 16 * 1024
/** The bytes counted for each index search, which is roughly what a search reads. */
const SEARCH_BYTES = 256 * 1024

/** Finds visible records by timestamp. Timestamps need not increase with the offset. */
export class TimeSearch {
  readonly #topic: string
  readonly #partition: BackendPartition
  readonly #first: number
  readonly #end: number
  readonly #pace: ReadPace

  /** `range.end` is the visible end. */
  constructor(topic: string, partition: BackendPartition, range: { first: number; end: number }, pace: ReadPace) {
    this.#topic = topic
    this.#partition = partition
    this.#first = range.first
    this.#end = range.end
    this.#pace = pace
  }

  /** The first record at or after this time. */
  async firstSince(timestampMs: number): Promise<TimedRecord | undefined> {
    await this.#pace.turn()
    this.#pace.count(SEARCH_BYTES)
    return this.#scan(await this.#partition.offsetOfTime(timestampMs), timestampMs)
  }

  /** The first record with the highest timestamp. That is usually the last record's timestamp, in which case two searches suffice. */
  async latest(): Promise<TimedRecord | undefined> {
    const last = await this.#scan(this.#end - 1, 0)
    if (last === undefined) return undefined
    // Invariant: some record has timestamp `low`, and none has `high` or later.
    let low = last.timestamp
    let high = Infinity
    for (let step = 1; high - low > 1; step *= 16) {
      const probe = Math.min(low + step, Math.floor(low + (high - low) / 2))
      const found = await this.firstSince(probe)
      if (found === undefined) high = probe
      else low = found.timestamp
    }
    return this.firstSince(low)
  }

  async #scan(from: number, timestampMs: number): Promise<TimedRecord | undefined> {
    const start = Math.max(from, this.#first)
    let found: TimedRecord | undefined
    for (let next = start; next < this.#end && found === undefined;) {
      await this.#pace.turn()
      next = await this.#partition.read(next, READ_BYTES, (stored) => {
        this.#pace.count(stored.to - stored.from)
        visitVisible(stored, this.#topic, (offset, timestamp, epoch) => {
          if (offset < start || timestamp < timestampMs) return true
          const leaderEpoch = Math.min(this.#partition.epochOfBatch(epoch, offset), this.#partition.leaderEpoch)
          if (offset < this.#end) found = { offset, timestamp, leaderEpoch }
          return false
        })
        return stored.next
      })
    }
    return found
  }
}
