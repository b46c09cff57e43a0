// When a consumer that has caught up need not wake for each new batch, because it could not act on the records yet. Pure.

/** A shorter pause would save no wake-up. */
const PAUSE_MS_MIN = 2
/** How late `eachBatch` may deliver a batch that a burst has filled. */
export const FILL_PAUSE_MS_MAX = 50

/** A stage's thread reads nothing until its next commit is near. It resumes early enough for half of the work that it had last time. */
export class CommitPause {
  /** Set while the thread reads nothing. */
  untilMs: number | undefined
  /** When the last pause ended, unless a commit has begun since. */
  #endedMs: number | undefined

  /** Call when a commit has begun. `commitMs` is the earliest time for the next one. */
  onCommit(nowMs: number, commitMs: number, isCaughtUp: boolean): void {
    const untilMs = commitMs - (nowMs - (this.#endedMs ?? nowMs)) / 2
    this.#endedMs = undefined
    if (isCaughtUp && untilMs >= nowMs + PAUSE_MS_MIN) this.untilMs = untilMs
  }

  end(nowMs: number): void {
    this.untilMs = undefined
    this.#endedMs = nowMs
  }
}

export interface FillingBatch {
  /** The share of `recordsMax` or `bytesMax` that is used, whichever is larger. */
  filled: number
  /** For how long it has been filling, and how long it may still wait. */
  ageMs: number
  leftMs: number
  /** How long the consumer has waited for its latest records. */
  gapMs: number
}

/**
 * How long `eachBatch` reads nothing: until its batch is due, or could be full at twice its rate so far. Returns 0 if records are so rare
 * that a pause would only add a wake-up.
 */
export function fillPauseMs({ filled, ageMs, leftMs, gapMs }: FillingBatch): number {
  const pauseMs = Math.min(leftMs, (ageMs * (1 - filled)) / filled / 2, FILL_PAUSE_MS_MAX)
  return pauseMs >= PAUSE_MS_MIN && (pauseMs === leftMs || pauseMs >= 2 * gapMs) ? pauseMs : 0
}
