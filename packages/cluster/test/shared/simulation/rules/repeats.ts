// Rule: a job starts again only if its consumer has ended, or if a fault has taken that consumer's partitions. A takeover does not, and
// neither does a pause of the owner.

import assert from 'node:assert/strict'
import type { Clock } from '@walrus-log/core'
import type { Sharer } from '../../one-host.js'
import type { Excuses } from './errors.js'

/** One consumer. */
export interface Worker {
  readonly sharer: Sharer
  hasFailed: boolean
}

export class Repeats {
  readonly #clock: Clock
  readonly #excuses: Excuses
  readonly #last = new Map<string, { worker: Worker; startMs: number }>()

  constructor(clock: Clock, excuses: Excuses) {
    this.#clock = clock
    this.#excuses = excuses
  }

  started(job: string, worker: Worker): void {
    const last = this.#last.get(job)
    this.#last.set(job, { worker, startMs: this.#clock.nowMs() })
    if (last === undefined || last.worker.hasFailed || last.worker.sharer.main.isOver) return
    const { sharer } = last.worker
    assert(
      // A process that has lost a partition may still start the jobs that it has read.
      [sharer, worker.sharer].some((one) => this.#excuses.has('CONSUMER_FENCED', one, last.startMs)),
      `process ${worker.sharer.pid} repeats job ${job}, which the healthy process ${sharer.pid} has started`,
    )
  }
}
