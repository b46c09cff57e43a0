// A histogram of how long batches wait for their acknowledgement.

import { createHistogram } from 'node:perf_hooks'

/** Longer waits are recorded as one hour, because a histogram has a fixed maximum. */
const WAIT_US_MAX = 3_600_000_000

export class AckLatency {
  readonly #histogram = createHistogram({ lowest: 1, highest: WAIT_US_MAX, figures: 2 })
  #seconds = 0

  add(ms: number): void {
    this.#seconds += ms / 1000
    this.#histogram.record(Math.min(Math.max(Math.round(ms * 1000), 1), WAIT_US_MAX))
  }

  get count(): number {
    return this.#histogram.count
  }

  get seconds(): number {
    return this.#seconds
  }

  /** The acknowledgement latency at this quantile. */
  secondsOf(quantile: number): number {
    return this.#histogram.percentile(quantile * 100) / 1e6
  }
}
