// A transactional database on virtual time, which the sinks of one group write to.
//
//   a sink's thread ──▶ request in flight ──▶ one atomic step here ──▶ answer in flight ──▶ the sink's thread
//
// A request that has left its process takes effect even if the process dies or the call times out. A frozen process sends its request late.

import type { BatchContext } from '@walrus-log/actors'
import type { Random } from '../../../../core/test/support/random.js'
import type { VirtualClock } from '../../../../core/test/support/virtual-clock.js'

/** Longer than a member's session, so that its partitions can move before its request arrives. */
const LATE_MS_MAX = 20_000
/** How long a driver waits for an answer that was lost. */
const DRIVER_TIMEOUT_MS = 4000
/** The share of requests that an ailment other than an outage affects. */
const AILING_SHARE = 0.5

/** What the database and the sinks need of the world that they run in. */
export interface Surroundings {
  readonly clock: VirtualClock
  readonly random: Random
  say(line: string): void
  /** Ends the story after the present event. */
  fail(error: Error): void
  count(what: string): void
}

export interface Row {
  partition: number
  offset: number
  id: number
}

/** Calls `action` in the sink's thread, unless that has ended. */
export type After = (ms: number, action: () => void) => unknown

export const AILMENTS = ['is down', 'loses its answers', 'commits late', 'answers late'] as const

export class Database {
  /** In the order of their commits. */
  readonly rows: Row[] = []
  readonly ailments = new Set<(typeof AILMENTS)[number]>()
  /** The requests that have left their process, and have not arrived. */
  inFlight = 0
  readonly #positions = new Map<number, string>()
  readonly #around: Surroundings
  readonly #comparesPrevious: boolean

  constructor(around: Surroundings, comparesPrevious: boolean) {
    this.#around = around
    this.#comparesPrevious = comparesPrevious
  }

  positions(after: After): Promise<string[]> {
    return this.#request(after, () => [...this.#positions.values()])
  }

  /** The transaction of docs/guide/sinks.md. */
  store(after: After, rows: readonly Row[], { positions, previous, signal }: BatchContext): Promise<void> {
    return this.#request(after, () => {
      const { say, count } = this.#around
      const what = rows.map(({ partition, offset }) => `${partition}/${offset}`).join(' ')
      const isStale = [...positions.keys()].some((at) => (this.#positions.get(at) ?? null) !== previous.get(at))
      if (isStale && this.#comparesPrevious) {
        count('(stale writes refused)')
        say(`  the database refuses ${what}`)
        throw new Error('another call has stored these records')
      }
      if (signal.aborted) count('(commits of aborted calls)')
      say(`  the database stores ${what}`)
      for (const [partition, position] of positions) this.#positions.set(partition, position)
      this.rows.push(...rows)
    })
  }

  #request<Result>(after: After, execute: () => Result): Promise<Result> {
    const { clock, random } = this.#around
    const suffers = (ailment: (typeof AILMENTS)[number]): boolean =>
      this.ailments.has(ailment) && random() < AILING_SHARE
    return new Promise((resolve, reject) => {
      this.inFlight++
      clock.after(random() * (suffers('commits late') ? LATE_MS_MAX : 20), () => {
        this.inFlight--
        let answer: () => void
        try {
          if (this.ailments.has('is down')) throw new Error('the database is down')
          const result = execute()
          answer = () => resolve(result)
        } catch (error) {
          answer = () => reject(error)
        }
        if (suffers('loses its answers')) after(random() * DRIVER_TIMEOUT_MS, () => reject(new Error('no answer')))
        else after(random() * (suffers('answers late') ? LATE_MS_MAX : 20), answer)
      })
    })
  }
}
