// Decides which partitions use the WAL. The WAL pays off only if several partitions are waiting for a sync at the same time. A single
// partition would write everything twice and save nothing.

import type { WalMemberState } from './wal-member.js'

/** At a checkpoint, a partition leaves the WAL if it has made no shared sync request (see `WalAdmission`) for this long. */
const IDLE_MS = 5000

/** On a blocking thread, a shared request saves a whole sync, and any other costs only a copy. So one in five is enough. */
const BLOCKING_PENALTY = 1 / 4

/**
 * Scores the partitions' sync requests. A request is *shared* if at least three partitions are waiting for a sync at once. Two suffice on a
 * thread that blocks, because it would sync them one after the other.
 */
export class WalAdmission {
  readonly #scoreToEnter: number
  readonly #isBlocking: boolean
  /** The last two partitions that made a request. */
  #last: WalMemberState | undefined
  #beforeLast: WalMemberState | undefined

  constructor(scoreToEnter: number, isBlocking: boolean) {
    this.#scoreToEnter = scoreToEnter
    this.#isBlocking = isBlocking
  }

  /** Adds 1 to the partition's score if its previous request was shared, or else lowers it. Returns whether it should use the WAL. */
  note(member: WalMemberState, now: () => number): boolean {
    const { demand } = member
    const penalty = this.#isBlocking ? BLOCKING_PENALTY : 1
    demand.score = Math.min(Math.max(demand.score + (demand.isShared ? 1 : -penalty), 0), this.#scoreToEnter)
    demand.isShared = false
    if (!member.isSmall) return false
    const last = this.#last
    const beforeLast = this.#beforeLast
    if (member !== last) {
      this.#beforeLast = last
      this.#last = member
    }
    if (member !== last && last?.owner?.isWaiting()) {
      const hasThird = member !== beforeLast && beforeLast?.owner?.isWaiting()
      if (hasThird) share(beforeLast!, now())
      if (hasThird || this.#isBlocking) {
        share(last, now())
        share(member, now())
      }
    }
    if (demand.score < this.#scoreToEnter) return false
    // A quiet partition always finds a busy one waiting. If that one stays outside, the quiet one would be alone in the WAL.
    return !this.#isBlocking || 2 * (this.#beforeLast?.demand.score ?? 0) >= this.#scoreToEnter
  }

  shouldLeave({ demand }: WalMemberState, nowMs: number): boolean {
    return nowMs - demand.sharedMs >= IDLE_MS
  }

  /** Resets the score of a partition that has left the WAL. */
  reset({ demand }: WalMemberState): void {
    demand.score = 0
  }
}

function share({ demand }: WalMemberState, nowMs: number): void {
  demand.isShared = true
  demand.sharedMs = nowMs
}
