import type { Delivery } from './open-records.js'
import { Heap, Queue } from './queues.js'

export type ReadyRecords<Item> = Pick<ReadyQueues<Item>, keyof ReadyQueues<Item>>

/** Holds the records that are not blocked by another record, and chooses which runs next. Pure. */
export class ReadyQueues<Item> {
  /** Records are ready as soon as they are read (fresh), after their predecessor is handled (freed), or when their retry is due. */
  readonly #fresh = new Queue<Delivery<Item>>()
  readonly #freed = new Heap<Delivery<Item>>(({ arrival }) => arrival)
  readonly #due = new Queue<Delivery<Item>>()
  readonly #later = new Heap<Delivery<Item>>(({ dueMs }) => dueMs)
  #wasRetry = false

  /** The number of records that could run now. */
  get size(): number {
    return this.#fresh.size + this.#freed.size + this.#due.size
  }

  /** When the next retry is due; infinite if there is none. */
  get dueMs(): number {
    return this.#later.first?.dueMs ?? Number.POSITIVE_INFINITY
  }

  /** Adds the most recently read record, which must not have failed before. */
  pushFresh(delivery: Delivery<Item>): void {
    this.#fresh.push(delivery)
  }

  push(delivery: Delivery<Item>): void {
    if (delivery.isDelayed) this.#later.push(delivery)
    else this.#freed.push(delivery)
  }

  wake(nowMs: number): void {
    while (this.dueMs <= nowMs) this.#due.push(this.#later.take()!)
  }

  /** Retries and first attempts alternate, so that neither starves. First attempts go oldest first. */
  take(): Delivery<Item> | undefined {
    this.#wasRetry = this.#due.size > 0 && (!this.#wasRetry || this.#due.size === this.size)
    if (this.#wasRetry) return this.#due.take()
    const freed = this.#freed.first
    if (freed === undefined) return this.#fresh.take()
    const fresh = this.#fresh.first
    return fresh !== undefined && fresh.arrival < freed.arrival ? this.#fresh.take() : this.#freed.take()
  }

  /** Moves the records that pass the test to `removed`. */
  remove(isRemoved: (delivery: Delivery<Item>) => boolean, removed: Delivery<Item>[]): void {
    for (const queue of [this.#fresh, this.#freed, this.#due, this.#later]) {
      queue.keep((delivery) => {
        if (!isRemoved(delivery)) return true
        removed.push(delivery)
        return false
      })
    }
  }
}
