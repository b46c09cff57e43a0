// Paces one consumer or worker while the log's disk or a buffer is full. That is no fault of a record or job, and may end at any time.

import { isLackOfRoom, lackOfRoomIn } from '../../runtime/lack-of-room.js'
import { emitWarning } from '../../runtime/threads/thread-warnings.js'
import { clearTimeout, performance, setTimeout } from '../../runtime/timers.js'
import type { LogClient } from '../client/log-client.js'

/** The pause before a commit is repeated, and the shortest before a call is. */
const PAUSE_MS_MIN = 1000
/** A postponed call repeats its other effects, so it waits as long as room has been short, up to this. With its call, a hook's pause must be shorter than `CONFIRM_MS`. */
const PAUSE_MS_MAX = 10_000
/** If nothing has waited for this long, the pauses begin again at their shortest. */
const QUIET_MS = 20_000
/** Each shortage is warned of once, and at most this often, because a disk at its limit is full one moment, and has room the next. */
const WARNING_MS = 600_000
const LONG_AGO = Number.NEGATIVE_INFINITY

/** By a thread's client: until when any of its handlers waits for the disk. */
const diskUntilMs = new WeakMap<LogClient, number>()

export class RoomPacer {
  readonly #client: LogClient
  readonly #subject: string
  readonly #code: string
  /** When room became short, and when the last pause ends. */
  #sinceMs = 0
  #untilMs = LONG_AGO
  /** When the last write that was refused is repeated. */
  #refusedUntilMs = LONG_AGO
  #warnedMs = LONG_AGO
  #why = ''
  #pause: Promise<void> | undefined
  #endPause: (() => void) | undefined

  /** `subject` names the consumer or worker in the warning that has this `code`. */
  constructor(client: LogClient, subject: string, code: string) {
    this.#client = client
    this.#subject = subject
    this.#code = code
  }

  /** Whether nothing has waited for room lately. */
  get isQuiet(): boolean {
    return performance.now() > this.#untilMs + QUIET_MS
  }

  /** What is full, while something is postponed. */
  get shortage(): string | undefined {
    return this.#untilMs > LONG_AGO && this.#untilMs > performance.now() ? this.#why : undefined
  }

  /** Returns how long to postpone the call or dead letter that has failed with `error`: at least `leastMs`. */
  delayMs(error: unknown, leastMs = 0): number {
    const shortMs = this.isQuiet ? 0 : performance.now() - this.#sinceMs
    return this.#wait(error, Math.max(Math.min(shortMs, PAUSE_MS_MAX), PAUSE_MS_MIN, leastMs))
  }

  /** Resolves when the write that has failed with `error` may be repeated, or at `wake`. */
  pause(error: unknown): Promise<void> {
    this.#wait(error, PAUSE_MS_MIN)
    this.#pause ??= new Promise((resolve) => {
      const timer = setTimeout(() => this.wake(), PAUSE_MS_MIN)
      this.#endPause = () => {
        clearTimeout(timer)
        resolve()
      }
    })
    return this.#pause
  }

  /** Repeats a step for as long as it finds no room, unless the handler is ending. */
  async whenRoom<Result>(isEnding: () => boolean, attempt: () => Promise<Result>): Promise<Result> {
    for (;;) {
      try {
        return await attempt()
      } catch (error) {
        if (isEnding() || !isLackOfRoom(error)) throw error
        await this.pause(error)
      }
    }
  }

  wake(): void {
    this.#endPause?.()
    this.#pause = undefined
  }

  #wait(error: unknown, ms: number): number {
    const nowMs = performance.now()
    if (this.isQuiet) this.#sinceMs = nowMs
    this.#untilMs = Math.max(this.#untilMs, nowMs + ms)
    const refusal = this.noteRefusal(error, ms)
    this.#why = refusal?.code === 'TOPIC_FULL' ? refusal.message : "the log's disk is full; free some space"
    if (this.#warnedMs >= this.#sinceMs || nowMs - this.#warnedMs < WARNING_MS) return ms
    this.#warnedMs = nowMs
    const words = `${this.#subject} waits for room, which costs no attempt, and continues by itself: ${this.#why}`
    emitWarning({ words, code: this.#code })
    return ms
  }

  /** Call when a write will be repeated within `ms`. Only a refusal counts, or calls that hang would excuse each other for good. Returns that. */
  noteRefusal(error: unknown, ms: number): ReturnType<typeof lackOfRoomIn> {
    const refusal = lackOfRoomIn(error)
    if (refusal === undefined) return undefined
    const untilMs = performance.now() + ms
    this.#refusedUntilMs = Math.max(this.#refusedUntilMs, untilMs)
    if (refusal.code !== 'TOPIC_FULL')
      diskUntilMs.set(this.#client, Math.max(diskUntilMs.get(this.#client) ?? LONG_AGO, untilMs))
    return refusal
  }

  /**
   * Whether a call that began then may have awaited something that was waiting for room: this handler's own work, or any in this thread that
   * needs the disk. Another handler's full buffer does not count, because the call that hangs may be what keeps it full.
   */
  hasWaitedSince(startedMs: number): boolean {
    return Math.max(this.#refusedUntilMs, diskUntilMs.get(this.#client) ?? LONG_AGO) > startedMs
  }
}
