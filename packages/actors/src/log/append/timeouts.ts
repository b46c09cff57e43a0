import { unsentError } from '../lanes/outcome.js'

/**
 * The latest timeout in each partition, of one producer or of those that share their turns. Appends that were waiting for that partition
 * fail with it. Otherwise each timeout would end only as many appends as a lane holds, and the rest would pile up during an outage.
 */
export class Timeouts {
  /** How many batches have timed out. An append notes it when it starts to wait. */
  count = 0
  readonly #latest = new Map<number, { count: number; outcome: number; where: string }>()

  add(partition: number, outcome: number, where: string): void {
    this.#latest.set(partition, { count: ++this.count, outcome, where })
  }

  /** Throws if the partition has had a timeout since `count` was noted. */
  requireNoneSince(count: number, partition: number): void {
    const latest = this.#latest.get(partition)
    if (latest !== undefined && latest.count > count) throw unsentError(latest.outcome, latest.where)
  }
}
