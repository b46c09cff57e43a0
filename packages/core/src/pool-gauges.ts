// Reports on bounded resources that many users share, such as lanes or connections, before one of them runs out. Pure.

import { printableLines } from './shown.js'

/** A pool warns when it reaches this share of its limit. */
const WARN_RATIO = 0.8
/** It warns again only after it has fallen below this share, so that a pool near the threshold does not repeat itself. */
const REARM_RATIO = 0.6

export interface Pool {
  /** The metric's label, such as `lanes`. Pools may share a name, and the metric then shows the fullest. */
  readonly name: string
  /** What is counted, as a plural: `lanes`, or `producer ids of topic 'orders'`. */
  readonly what: string
  readonly max: number
  used(): number
  /** Each user with an amount, such as `["topic 'orders'", 16]`. The amounts of equal users are summed. Called only for a warning. */
  users(): Iterable<readonly [user: string, amount: number]>
  /** What the reader of the warning should do. */
  readonly remedy: string
}

export interface PoolGauge {
  /** Call this when the pool's use has grown. Costs one call of `used`. */
  check(): void
  remove(): void
}

/** How full one kind of bounded resource is. */
export interface PoolUsage {
  /** The pool's name, such as `lanes`. */
  pool: string
  /** The amount in use. */
  used: number
  /** The limit. */
  max: number
}

/** The pools of one thread of a log or a node. */
export class PoolGauges {
  /** The last report of another thread's pools, for `usage`. That thread gives their warnings. */
  reported: readonly PoolUsage[] = []
  readonly #gauges = new Map<Pool, PoolGauge>()
  readonly #warn: (message: string, pool: string) => void

  constructor(warn: (message: string, pool: string) => void) {
    this.#warn = warn
  }

  add(pool: Pool): PoolGauge {
    let hasWarned = false
    const check = (): void => {
      const used = pool.used()
      if (used < pool.max * REARM_RATIO) hasWarned = false
      if (hasWarned || used < pool.max * WARN_RATIO) return
      hasWarned = true
      this.#warn(printableLines(warningOf(pool, used)), pool.name)
    }
    const gauge = { check, remove: () => void this.#gauges.delete(pool) }
    this.#gauges.set(pool, gauge)
    return gauge
  }

  /** Checks all pools, and returns the fullest of each name. */
  usage(): PoolUsage[] {
    const fullest = new Map<string, PoolUsage>()
    for (const [pool, gauge] of this.#gauges) {
      gauge.check()
      const usage = { pool: pool.name, used: pool.used(), max: pool.max }
      const other = fullest.get(pool.name)
      if (other === undefined || usage.used / usage.max > other.used / other.max) fullest.set(pool.name, usage)
    }
    return [...fullest.values(), ...this.reported]
  }
}

function warningOf(pool: Pool, used: number): string {
  const sums = new Map<string, number>()
  for (const [user, amount] of pool.users()) sums.set(user, (sums.get(user) ?? 0) + amount)
  let largest: [string, number] | undefined
  for (const sum of sums) if (largest === undefined || sum[1] > largest[1]) largest = sum
  const user = largest === undefined ? '' : `; the largest user is ${largest[0]}, with ${largest[1]}`
  return `${used} of ${pool.max} ${pool.what} are in use${user}; ${pool.remedy}`
}
