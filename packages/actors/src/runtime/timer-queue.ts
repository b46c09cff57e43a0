/** A scheduled call. A cancelled alarm stays in the queue until it is dropped, and does nothing. */
export class Alarm {
  readonly timeMs: number
  readonly order: number
  call: (() => void) | undefined

  constructor(timeMs: number, order: number, call: () => void) {
    this.timeMs = timeMs
    this.order = order
    this.call = call
  }

  cancel(): void {
    this.call = undefined
  }
}

/** A binary heap of alarms, ordered by time and then by insertion. The caller supplies the times. */
export class TimerQueue {
  #heap: Alarm[] = []
  #order = 0
  #cancelledMax = 64

  /** Includes cancelled alarms that have not been dropped yet. */
  get count(): number {
    return this.#heap.length
  }

  get nextMs(): number {
    this.#dropCancelled()
    return this.#heap.length === 0 ? Number.POSITIVE_INFINITY : this.#heap[0].timeMs
  }

  set(timeMs: number, call: () => void): Alarm {
    const alarm = new Alarm(timeMs, this.#order++, call)
    if (this.#heap.length >= this.#cancelledMax) this.#sweep()
    this.#push(alarm)
    return alarm
  }

  /** Fires all due alarms, including those that they set in turn. */
  fire(nowMs: number): void {
    while (this.fireFirst(nowMs)) {}
  }

  /** Fires the first alarm if it is due, and returns whether it did. */
  fireFirst(nowMs: number): boolean {
    if (this.nextMs > nowMs) return false
    const { call } = this.#heap[0]
    this.#removeFirst()
    call?.()
    return true
  }

  #dropCancelled(): void {
    while (this.#heap.length > 0 && this.#heap[0].call === undefined) this.#removeFirst()
  }

  /** Drops all cancelled alarms whenever the queue has doubled in size, so that those due far in the future do not pile up. */
  #sweep(): void {
    const kept = this.#heap.filter((alarm) => alarm.call !== undefined)
    this.#heap = []
    for (const alarm of kept) this.#push(alarm)
    this.#cancelledMax = Math.max(64, kept.length * 2)
  }

  #push(alarm: Alarm): void {
    const heap = this.#heap
    let at = heap.length
    while (at > 0) {
      const parent = (at - 1) >>> 1
      if (!isBefore(alarm, heap[parent])) break
      heap[at] = heap[parent]
      at = parent
    }
    heap[at] = alarm
  }

  #removeFirst(): void {
    const heap = this.#heap
    const last = heap.pop()!
    if (heap.length === 0) return
    let at = 0
    for (;;) {
      let child = 2 * at + 1
      if (child >= heap.length) break
      if (child + 1 < heap.length && isBefore(heap[child + 1], heap[child])) child++
      if (!isBefore(heap[child], last)) break
      heap[at] = heap[child]
      at = child
    }
    heap[at] = last
  }
}

function isBefore(a: Alarm, b: Alarm): boolean {
  return a.timeMs < b.timeMs || (a.timeMs === b.timeMs && a.order < b.order)
}
