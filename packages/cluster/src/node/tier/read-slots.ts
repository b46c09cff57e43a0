// Shares a node's concurrent reads from the bucket among its topics. Pure; used only by thread 0.
//
// Invariants: `#used <= COLD_READS_MAX`; `#used` is the sum of `#usedByTopic`, which has no zeros.

import type { PoolGauge, PoolGauges } from '@walrus-log/core'

/** The node's limit on concurrent cold reads. It is below 16, the number of pending reads at which a client's connection is paused. */
const COLD_READS_MAX = 12
/** A topic gets a slot while it has fewer than this many for each free one. So one topic gets 8, and busy topics tend to equal shares. */
const SLOTS_PER_FREE = 2
/** A replay fills and empties the slots many times a second, so the gauge samples them, or it would warn as often. */
const CHECK_MS = 10_000

export class ReadSlots {
  readonly #usedByTopic = new Map<string, number>()
  readonly #gauge: PoolGauge
  #used = 0
  #checkDueMs = Number.NEGATIVE_INFINITY

  constructor(pools: PoolGauges) {
    this.#gauge = pools.add({
      name: 'store_reads',
      what: 'slots for reads from the object store',
      max: COLD_READS_MAX,
      used: () => this.#used,
      users: () => Array.from(this.#usedByTopic, ([topic, used]) => [`topic '${topic}'`, used] as const),
      remedy: "read fewer old partitions at once, or raise the topic's localRetention",
    })
  }

  /** Returns false if the topic must wait. */
  maybeTake(topic: string): boolean {
    const own = this.#usedByTopic.get(topic) ?? 0
    if (own >= SLOTS_PER_FREE * (COLD_READS_MAX - this.#used)) return false
    this.#usedByTopic.set(topic, own + 1)
    this.#used++
    return true
  }

  release(topic: string): void {
    const own = this.#usedByTopic.get(topic)! - 1
    if (own === 0) this.#usedByTopic.delete(topic)
    else this.#usedByTopic.set(topic, own)
    this.#used--
  }

  beat(nowMs: number): void {
    if (nowMs < this.#checkDueMs) return
    this.#checkDueMs = nowMs + CHECK_MS
    this.#gauge.check()
  }
}
