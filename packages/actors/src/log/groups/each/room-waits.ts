// Paces one consumer while the log's disk or a buffer is full. That is no fault of a record, and may end at any time.

import { emitWarning } from '../../../runtime/threads/thread-warnings.js'
import { clearTimeout, setTimeout } from '../../../runtime/timers.js'

/** The pause before a commit is repeated, and the shortest before a call is. */
const PAUSE_MS_MIN = 1000
/** A postponed call repeats its handler's other effects, so the longer the disk has been full, the longer it waits. */
const PAUSE_MS_MAX = 10_000
/** After this long without an error, the next one begins a new spell, with a new warning. */
const SPELL_GAP_MS = 6 * PAUSE_MS_MAX

export class RoomWaits {
  /** When a call or a commit last found the disk full. */
  lastMs = Number.NEGATIVE_INFINITY
  readonly #name: string
  #sinceMs = 0
  #pause: Promise<void> | undefined
  #endPause: (() => void) | undefined

  /** `name` describes the consumer. */
  constructor(name: string) {
    this.#name = name
  }

  /** Notes that the disk is full. Returns when a postponed record is due. */
  postpone(nowMs: number): number {
    if (nowMs - this.lastMs > SPELL_GAP_MS) {
      this.#sinceMs = nowMs
      const words = `${this.#name} waits for room, because the log's disk is full, or a topic with bufferBytes is; free some space or let that topic's groups catch up, and it continues by itself`
      emitWarning({ words, code: 'WALRUS_CONSUMER_FULL' })
    }
    this.lastMs = nowMs
    return Math.ceil(nowMs + Math.min(Math.max(nowMs - this.#sinceMs, PAUSE_MS_MIN), PAUSE_MS_MAX))
  }

  /** Notes that the disk is full. Resolves when a write may be repeated, or at `wake`. */
  pause(nowMs: number): Promise<void> {
    this.postpone(nowMs)
    this.#pause ??= new Promise((resolve) => {
      const timer = setTimeout(() => this.wake(), PAUSE_MS_MIN)
      this.#endPause = () => {
        clearTimeout(timer)
        resolve()
      }
    })
    return this.#pause
  }

  wake(): void {
    this.#endPause?.()
    this.#pause = undefined
  }
}
