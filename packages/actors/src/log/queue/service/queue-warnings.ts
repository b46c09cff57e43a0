import { WalrusError } from '@walrus-log/core'
import { fullQueueRemedy, JOBS_MAX, overflowTopicOf } from '../protocol/messages.js'
import { FAILED } from './job-table.js'
import type { QueueState } from './queue-state.js'
import type { QueueStore } from './queue-store.js'

/** The `QueueStore.fill` at which the first warning is given. */
const WARNED_FILL = 0.75
/** A disk at its limit is full one moment, and has room the next. */
const DISK_WARNING_MS = 600_000

export const noRoomError = (topic: string): WalrusError =>
  new WalrusError(
    'DISK_FULL',
    `the disk is full, and queue ${topic} has used up its reserve; free some space, then try again`,
  )

/** Warns when a queue runs out of room in its index or on its disk, and when it can keep no more failed jobs. */
export class QueueWarnings {
  readonly #topic: string
  readonly #warn: (message: string) => void
  #warnedFill = 0
  #hasWarnedOfLetters = false
  #hasWarnedOfNotice = false
  /** By message. */
  readonly #warnedMs = new Map<string, number>()

  constructor(topic: string, warn: (message: string) => void) {
    this.#topic = topic
    this.#warn = warn
  }

  /** Call after each turn. */
  check(store: QueueStore, nowMs: number): void {
    this.#checkIndex(store)
    this.#checkFailed(store.state)
    if (store.room.isShort) this.#onDiskFull(store, nowMs)
  }

  #checkIndex({ fill, state }: QueueStore): void {
    if (fill < WARNED_FILL / 2) this.#warnedFill = 0
    const reached = fill >= 1 ? 1 : fill >= WARNED_FILL ? WARNED_FILL : 0
    if (reached <= this.#warnedFill) return
    this.#warnedFill = reached
    const limit = reached === 1 ? 'full, so adds are refused' : `nearly full, and adds will be refused at ${JOBS_MAX}`
    this.#warn(
      `queue ${this.#topic} has ${state.table.size} jobs; its index is ${limit}. ${fullQueueRemedy(this.#topic)}`,
    )
  }

  #checkFailed({ needsLetters, counts, hasDroppedNotice }: QueueState): void {
    if (needsLetters && !this.#hasWarnedOfLetters) {
      this.#hasWarnedOfLetters = true
      this.#warn(
        `queue ${this.#topic} has ${counts[FAILED]} failed jobs, so further ones move to dead letters, in their worker's deadLetters or else in ${overflowTopicOf(this.#topic)}; retry the failed jobs, or remove them with 'walrus queue clear ${this.#topic} failed'`,
      )
    }
    if (hasDroppedNotice && !this.#hasWarnedOfNotice) {
      this.#hasWarnedOfNotice = true
      this.#warn(
        `queue ${this.#topic} has given up calling onFailed for a job, because the disk is full, no worker has the hook, or it is too far behind or keeps ending its worker; make the hook quick, and check the workers' output`,
      )
    }
  }

  #onDiskFull({ room }: QueueStore, nowMs: number): void {
    const effect = room.allowsStarts
      ? 'refuses adds, and lets done jobs expire early'
      : 'refuses adds, and starts no job'
    if (Math.abs(nowMs - (this.#warnedMs.get(effect) ?? Number.NEGATIVE_INFINITY)) < DISK_WARNING_MS) return
    this.#warnedMs.set(effect, nowMs)
    const remedy = `Free some space, or remove jobs with 'walrus queue clear ${this.#topic} STATE'`
    this.#warn(`the disk is full, so queue ${this.#topic} ${effect}. ${remedy}`)
  }
}
