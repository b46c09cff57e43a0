// Shows the progress of a long `walrus read`.

import type { TopicStats } from '@walrus-log/actors'
import { counted } from '../output/numbers.js'
import type { Output } from '../output/output.js'
import { ProgressReporter } from '../output/progress-reporter.js'

/** How long a read runs before progress is shown. The delay keeps the bar away from records that are piped to the same terminal. */
const QUIET_MS = 1000

export class ReadProgress {
  readonly #reporter: ProgressReporter
  readonly #beganMs = performance.now()
  readonly #limit: number
  /** For each partition: its end offset when the read began, and how many offsets before that are still unread. */
  readonly #partitions = new Map<number, { end: number; unread: number }>()
  #records = 0

  constructor(output: Output, { partitions }: TopicStats, wanted: { partition?: number; limit?: number }) {
    this.#reporter = new ProgressReporter(output)
    this.#limit = wanted.limit ?? Number.POSITIVE_INFINITY
    for (const { partition, first, next } of partitions) {
      if ((wanted.partition ?? partition) === partition)
        this.#partitions.set(partition, { end: next, unread: next - first })
    }
  }

  /** Counts `records` more records of the partition, which has now been read up to `offsetNext`. */
  add(partition: number, offsetNext: number, records: number): void {
    const known = this.#partitions.get(partition)
    if (known === undefined || records === 0) return
    known.unread = Math.max(known.end - offsetNext, 0)
    this.#records += records
    if (performance.now() - this.#beganMs < QUIET_MS) return
    let total = this.#records
    for (const { unread } of this.#partitions.values()) total += unread
    const fraction = this.#records / Math.min(total, this.#limit)
    const text = `read: ${Math.floor(fraction * 100)} %, ${counted(this.#records, 'record')}`
    this.#reporter.update({ phase: 'read', fraction, text: () => text })
  }

  end(): void {
    this.#reporter.end()
  }
}
