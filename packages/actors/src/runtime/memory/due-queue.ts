import { type Alarm, TimerQueue } from '../timer-queue.js'

/** Partition slots ordered by due time, each queued at most once. Pure: the caller supplies the times. */
export class DueQueue {
  readonly #timers = new TimerQueue()
  readonly #alarms = new Map<number, Alarm>()
  #slotDue = 0

  /** The earliest due time; infinite if the queue is empty. */
  get nextMs(): number {
    return this.#timers.nextMs
  }

  /** Queues a slot. If it is already queued, it keeps the earlier of the two times. */
  add(slot: number, dueMs: number): void {
    const queued = this.#alarms.get(slot)
    if (dueMs >= (queued?.timeMs ?? Number.POSITIVE_INFINITY)) return
    queued?.cancel()
    const call = (): void => {
      this.#slotDue = slot
    }
    this.#alarms.set(slot, this.#timers.set(dueMs, call))
  }

  /** Removes and returns the first slot, if it is due by `nowMs`. */
  take(nowMs: number): number | undefined {
    if (!this.#timers.fireFirst(nowMs)) return undefined
    this.#alarms.delete(this.#slotDue)
    return this.#slotDue
  }
}
