// Decides which partitions use the WAL. It pays off only while several wait for a sync at the same time. A single partition would
// write everything twice and save nothing.

import type { Member } from './wal-member.js'

/** A partition leaves at a checkpoint if it has had no shared request for this long. */
const IDLE_MS = 5000

/** A request is *shared* if its partition and two others wait at the same time. Takes constant time per request. */
export class Admission {
  readonly #scoreToEnter: number
  /** The last two partitions that made a request. */
  #last: Member | undefined
  #beforeLast: Member | undefined

  constructor(scoreToEnter: number) {
    this.#scoreToEnter = scoreToEnter
  }

  /** Scores a sync request: +1 if the previous one was shared, and -1 otherwise. Returns whether the partition should be in the WAL. */
  note(member: Member, now: () => number): boolean {
    const { demand } = member
    demand.score = Math.min(Math.max(demand.score + (demand.isShared ? 1 : -1), 0), this.#scoreToEnter)
    demand.isShared = false
    if (!member.isSmall) return false
    const last = this.#last
    const beforeLast = this.#beforeLast
    if (member !== last) {
      this.#beforeLast = last
      this.#last = member
      if (member !== beforeLast && last?.owner?.isWaiting() && beforeLast?.owner?.isWaiting()) {
        demand.isShared = last.demand.isShared = beforeLast.demand.isShared = true
        demand.sharedMs = last.demand.sharedMs = beforeLast.demand.sharedMs = now()
      }
    }
    return demand.score === this.#scoreToEnter
  }

  shouldLeave({ demand }: Member, nowMs: number): boolean {
    return nowMs - demand.sharedMs >= IDLE_MS
  }

  /** A partition that has left must qualify again. */
  reset({ demand }: Member): void {
    demand.score = 0
  }
}
