// Counts the attempts of a queue's jobs, for its metrics and the console's charts. Pure.

import {
  ATTEMPT_BUCKETS_MS,
  ATTEMPT_OUTCOMES,
  type AttemptOutcome,
  type AttemptTotals,
  type JobMinute,
  type RecentJobs,
} from '../../common/queue.js'
import { TOTAL_REPEATED_CRASHES } from './queue-format.js'

const MINUTE_MS = 60_000
/** A day, and the minute that has begun. */
const MINUTES_MAX = 24 * 60 + 1

/**
 * Each entry stores `totals` together with the outcomes that they count, so a successor counts every attempt exactly once. The counts by minute are
 * only in this service's memory.
 */
export class AttemptCounts {
  readonly totals: AttemptTotals
  /** In the order in which they were created, which after a step of the clock is not that of their times. */
  readonly #minutes = new Map<number, JobMinute>()
  #current: JobMinute | undefined
  readonly #sinceMs: number

  constructor(stored: AttemptTotals | undefined, nowMs: number) {
    this.totals = copyOfTotals(stored ?? [[], [], [], 0])
    this.#sinceMs = nowMs
  }

  /** `crashes` is the job's number of crashes in a row, including this one. */
  count(outcome: AttemptOutcome, waitedMs: number, ranMs: number, crashes: number, nowMs: number): void {
    const { totals } = this
    const { 0: outcomes, 1: waited, 2: ran } = totals
    add(outcomes, ATTEMPT_OUTCOMES.indexOf(outcome), 1)
    // Such a job may never have reached its handler.
    if (outcome === 'released') return
    observe(waited, waitedMs)
    observe(ran, ranMs)
    if (outcome === 'crashed' && crashes > 1) totals[TOTAL_REPEATED_CRASHES]++
    if (outcome !== 'done' && outcome !== 'failed' && outcome !== 'retried') return
    const minute = this.#minuteAt(nowMs)
    if (outcome === 'retried') return void minute.retried++
    if (outcome === 'done') minute.done++
    else minute.failed++
    minute.ranMs += ranMs
    minute.longestMs = Math.max(minute.longestMs, ranMs)
  }

  #minuteAt(nowMs: number): JobMinute {
    const startMs = Math.floor(nowMs / MINUTE_MS) * MINUTE_MS
    if (this.#current?.startMs === startMs) return this.#current
    const minutes = this.#minutes
    this.#current = minutes.get(startMs) ?? { startMs, done: 0, failed: 0, retried: 0, ranMs: 0, longestMs: 0 }
    if (minutes.set(startMs, this.#current).size > MINUTES_MAX) minutes.delete(minutes.keys().next().value!)
    return this.#current
  }

  /** Returns copies of the minutes that reach into the last `spanMs`. */
  recent(spanMs: number, nowMs: number): RecentJobs {
    const minutes: JobMinute[] = []
    for (const minute of this.#minutes.values())
      if (minute.startMs <= nowMs && minute.startMs + MINUTE_MS > nowMs - spanMs) minutes.push({ ...minute })
    return { sinceMs: Math.min(this.#sinceMs, nowMs), minutes }
  }
}

export const copyOfTotals = ([outcomes, waited, ran, repeatedCrashes]: AttemptTotals): AttemptTotals => [
  [...outcomes],
  [...waited],
  [...ran],
  repeatedCrashes,
]

/** An array ends with its last count, which keeps entries small. */
function add(counts: number[], index: number, amount: number): void {
  while (counts.length <= index) counts.push(0)
  counts[index] += amount
}

function observe(histogram: number[], ms: number): void {
  let bucket = 0
  while (bucket < ATTEMPT_BUCKETS_MS.length && ms > ATTEMPT_BUCKETS_MS[bucket]) bucket++
  add(histogram, 1 + bucket, 1)
  histogram[0] += Math.round(ms)
}
