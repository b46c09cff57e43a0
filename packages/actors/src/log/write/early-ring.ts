import { isSleeping } from '../../runtime/lanes/doorbell.js'
import { HitRate } from '../../runtime/lanes/hit-rate.js'
import { CLIENT_DOORBELL_AT, clientAt, LANE_CLIENT_AT, laneAt } from '../../runtime/memory/layout.js'
import { ringLaneProducer } from '../lanes/writer-lane.js'

const NONE = -1

/**
 * Wakes a producer's thread between a sync and its acknowledgement, because waking takes about as long as writing the watermark. The ring
 * publishes nothing: a thread that wakes too soon finds its batch unsettled, and the acknowledgement rings it again. If that is the rule,
 * as when both threads share a core, most early rings are skipped. Owned by a partition's writer.
 */
export class EarlyRing {
  readonly #words: Int32Array
  readonly #hits = new HitRate()
  /** The doorbell that `maybeRing` has rung, until `noteResult`. */
  #rungAt = NONE

  constructor(words: Int32Array) {
    this.#words = words
  }

  /** Call this once the sync has succeeded. If the lane has been reused, another thread wakes in vain. */
  maybeRing(lane: number): void {
    const client = this.#words[laneAt(lane) + LANE_CLIENT_AT]
    const at = clientAt(client) + CLIENT_DOORBELL_AT
    if (!isSleeping(this.#words, at) || !this.#hits.shouldTry()) return
    ringLaneProducer(this.#words, client, lane)
    this.#rungAt = at
  }

  /** Call this just before the acknowledgement. */
  noteResult(): void {
    if (this.#rungAt === NONE) return
    this.#hits.note(!isSleeping(this.#words, this.#rungAt))
    this.#rungAt = NONE
  }
}
