import { WatermarkPublisher } from '#actors/log/commit/watermark-publisher.js'
import { isSleeping } from '#actors/runtime/lanes/doorbell.js'
import {
  CLIENT_DOORBELL_AT,
  clientAt,
  DOORBELL_SLEEPING,
  LANE_SETTLED_AT,
  laneAt,
} from '#actors/runtime/memory/layout.js'
import { replace } from '../support/replace.js'
import { LANES_USED } from './threads-by-turns.js'

/** The doorbell of the producers' thread. That thread sleeps during a turn, and after every fourth early ring it wakes too soon. */
export class SleepingClient {
  readonly #words: Int32Array
  readonly #at: number
  #rings = 0
  /** The number of batches that were settled when the thread last looked. */
  #settledSeen = 0

  constructor(words: Int32Array, client: number) {
    this.#words = words
    this.#at = clientAt(client) + CLIENT_DOORBELL_AT
  }

  sleepDuring(turn: () => void): void {
    this.#sleep()
    const { flush } = WatermarkPublisher.prototype
    const maybeWake = (): void => {
      if (!isSleeping(this.#words, this.#at) && ++this.#rings % 4 === 0) this.#sleep()
    }
    const restore = replace(WatermarkPublisher.prototype, 'flush', function (this: WatermarkPublisher) {
      maybeWake()
      flush.call(this)
    })
    try {
      turn()
    } finally {
      restore()
    }
  }

  requireRung(): void {
    if (isSleeping(this.#words, this.#at) && this.#settled() !== this.#settledSeen)
      throw new Error('a batch was settled, but its producer was not rung')
  }

  #sleep(): void {
    Atomics.store(this.#words, this.#at, DOORBELL_SLEEPING)
    this.#settledSeen = this.#settled()
  }

  #settled(): number {
    let count = 0
    for (let lane = 0; lane < LANES_USED; lane++) count += this.#words[laneAt(lane) + LANE_SETTLED_AT]
    return count
  }
}
