// Counts the attempts of a queue's jobs, for its metrics and the console's charts. Pure.

import {
  ATTEMPT_BUCKETS_MS,
  ATTEMPT_OUTCOMES,
  type AttemptOutcome,
  type AttemptTotals,
  type JobMinute,
  REQUEST_JOBS_MAX,
  type RecentJobs,
  TIMED_OUT,
} from '../protocol/messages.js'
import { DONE, FAILED, type JobTable, TIME_MS } from './job-table.js'
import { TOTAL_REPEATED_CRASHES } from './queue-format.js'

const MINUTE_MS = 60_000
const DAY_MS = 86_400_000
/** A day, and the minute that has begun. */
const MINUTES_MAX = DAY_MS / MINUTE_MS + 1

/** A job that has returned from its worker, and so keeps the time at which it had first become ready. */
interface Returned {
  /** The part of the time since then in which it has run, or which an earlier attempt has counted. */
  excusedMs: number
  /** For how long it has blocked its thread, if the next worker has yet to fail that attempt. */
  blockedMs: number | undefined
}

/**
 * Each entry stores `totals` together with the outcomes that they count, so a successor counts every attempt exactly once. The rest is only in this
 * service's memory.
 */
export class AttemptCounts {
  readonly totals: AttemptTotals
  readonly #minutes = new Map<number, JobMinute>()
  #current: JobMinute | undefined
  readonly #sinceMs: number
  /** By job. The oldest are forgotten, because some never start again. */
  readonly #returned = new Map<number, Returned>()

  /** The minutes before `nowMs` are filled from the finished jobs that the table still has. */
  constructor(stored: AttemptTotals | undefined, table: JobTable, nowMs: number) {
    this.totals = copyOfTotals(stored ?? [[], [], [], 0])
    this.#sinceMs = nowMs
    for (let slot = 0; slot < table.slotsEnd; slot++) {
      const state = table.stateOf(slot)
      if (state !== DONE && state !== FAILED) continue
      const timeMs = table.double(slot, TIME_MS)
      if (timeMs > nowMs - DAY_MS && timeMs <= nowMs)
        this.#countFinished(state === DONE, table.durationMsOf(slot) ?? 0, timeMs)
    }
  }

  /** `readyMs` is the time from when the job became ready until its start. For a job that has returned, `tookMs` is the length of its lease. `crashes` is its stored count, including this attempt. */
  count(job: number, outcome: AttemptOutcome, readyMs: number, tookMs: number, crashes: number, nowMs: number): void {
    const returned = this.#returned.size === 0 ? undefined : this.#returned.get(job)
    if (returned !== undefined) this.#returned.delete(job)
    const excusedMs = returned?.excusedMs ?? 0
    const isCulprit = outcome === 'released' && crashes >= TIMED_OUT && returned?.blockedMs === undefined
    if (outcome === 'released' || outcome === 'crashed') {
      const blockedMs = isCulprit ? tookMs : returned?.blockedMs
      this.#returned.set(job, { excusedMs: tookMs + (outcome === 'crashed' ? readyMs : excusedMs), blockedMs })
      if (this.#returned.size > REQUEST_JOBS_MAX) this.#returned.delete(this.#returned.keys().next().value!)
    }
    // Its attempt is counted once a worker has decided whether another follows.
    if (isCulprit) return
    const { totals } = this
    const { 0: outcomes, 1: waited, 2: ran } = totals
    add(outcomes, ATTEMPT_OUTCOMES.indexOf(outcome), 1)
    // Such a job may never have reached its handler.
    if (outcome === 'released') return
    const ranMs = returned?.blockedMs ?? tookMs
    observe(waited, Math.max(readyMs - excusedMs, 0))
    observe(ran, ranMs)
    if (outcome === 'crashed' && crashes > 1 && crashes < TIMED_OUT) totals[TOTAL_REPEATED_CRASHES]++
    if (outcome === 'retried') this.#minuteAt(nowMs).retried++
    else if (outcome === 'done' || outcome === 'failed') this.#countFinished(outcome === 'done', ranMs, nowMs)
  }

  #countFinished(isDone: boolean, ranMs: number, timeMs: number): void {
    const minute = this.#minuteAt(timeMs)
    if (isDone) minute.done++
    else minute.failed++
    minute.ranMs += ranMs
    minute.longestMs = Math.max(minute.longestMs, ranMs)
  }

  #minuteAt(timeMs: number): JobMinute {
    const startMs = Math.floor(timeMs / MINUTE_MS) * MINUTE_MS
    if (this.#current?.startMs === startMs) return this.#current
    const minutes = this.#minutes
    this.#current = minutes.get(startMs) ?? { startMs, done: 0, failed: 0, retried: 0, ranMs: 0, longestMs: 0 }
    // After a step of the clock, some may be in the future.
    if (minutes.set(startMs, this.#current).size > MINUTES_MAX)
      for (const other of minutes.keys()) if (other > startMs || other < startMs - DAY_MS) minutes.delete(other)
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
