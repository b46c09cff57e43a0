import { setImmediate as promisesSettle } from 'node:timers/promises'
import type { Clock, Timer } from '#core/clock.js'

/** One incarnation of a process on a simulated host. Once the process has ended, a simulated cluster drops its events. */
export interface Owner {
  /** The number of its host. */
  readonly host: number
  isOver: boolean
  /** Set while the process is suspended, as by SIGSTOP. Its events wait. */
  isStopped: boolean
}

/** Owns the events of the network and of operators. */
const NO_OWNER: Owner = { host: 0, isOver: false, isStopped: false }

export class ClockEvent implements Timer {
  constructor(
    public atMs: number,
    /** Events due at the same time run in the order in which they were scheduled. */
    readonly order: number,
    readonly owner: Owner,
    /** Undefined once the event is cancelled. */
    public action: (() => void) | undefined,
  ) {}

  cancel(): void {
    this.action = undefined
  }
}

/**
 * The clock of all tests and simulations. Time advances only on request: synchronously with `take` and `advance`, or with `pass` and `run`,
 * which let all promises settle between events. The methods of `Clock` are bound.
 */
export class VirtualClock implements Clock {
  /** The date at time 0. Changing it makes the wall clock jump. */
  startDateMs = 0
  #nowMs = 0
  /** A binary heap. */
  readonly #events: ClockEvent[] = []
  #scheduled = 0

  readonly nowMs = (): number => this.#nowMs
  readonly dateMs = (): number => this.startDateMs + Math.floor(this.#nowMs)
  readonly after = (ms: number, action: () => void): ClockEvent => this.afterFor(NO_OWNER, ms, action)
  readonly sleep = (ms: number): Promise<void> => new Promise((resolve) => this.after(ms, resolve))

  // Tests may override these three functions.
  soon = (action: () => void): void => void this.after(0, action)
  random = (): number => 0
  randomBytes = (count: number): Buffer => Buffer.alloc(count, 1)

  afterFor(owner: Owner, ms: number, action: () => void): ClockEvent {
    return this.at(this.#nowMs + Math.max(ms, 0), owner, action)
  }

  at(atMs: number, owner: Owner, action: () => void): ClockEvent {
    const event = new ClockEvent(atMs, this.#scheduled++, owner, action)
    let at = this.#events.push(event) - 1
    while (at > 0) {
      const parent = (at - 1) >> 1
      if (!isBefore(event, this.#events[parent])) break
      this.#events[at] = this.#events[parent]
      at = parent
    }
    this.#events[at] = event
    return event
  }

  /** When the next event is due, including cancelled events. Infinity if there are none. */
  get nextMs(): number {
    return this.#events[0]?.atMs ?? Number.POSITIVE_INFINITY
  }

  /** The number of events that are still to run. */
  get pending(): number {
    return this.#events.filter(({ action }) => action !== undefined).length
  }

  /** Removes the next event and advances the clock to its time. The caller runs the event. */
  take(): ClockEvent {
    const events = this.#events
    const first = events[0]
    const last = events.pop()!
    if (events.length > 0) {
      let at = 0
      for (;;) {
        let child = 2 * at + 1
        if (child + 1 < events.length && isBefore(events[child + 1], events[child])) child++
        if (child >= events.length || !isBefore(events[child], last)) break
        events[at] = events[child]
        at = child
      }
      events[at] = last
    }
    this.moveTo(first.atMs)
    return first
  }

  /** Moves the time forward without running any event. */
  moveTo(nowMs: number): void {
    this.#nowMs = Math.max(this.#nowMs, nowMs)
  }

  /** Advances the clock, and postpones all events by the same amount. */
  skip(ms: number): void {
    this.#nowMs += ms
    for (const event of this.#events) event.atMs += ms
  }

  /** Runs all events due in the next `ms`, including those that they schedule. */
  advance(ms: number): void {
    const endMs = this.#nowMs + ms
    while (this.nextMs <= endMs) this.take().action?.()
    this.moveTo(endMs)
  }

  pass(ms: number): Promise<void> {
    return this.run(this.sleep(ms), Number.POSITIVE_INFINITY)
  }

  /** Lets time pass until `work` settles. Throws if no event is left, or after `limitMs`. */
  async run<Result>(work: Promise<Result>, limitMs = 3_600_000): Promise<Result> {
    const endMs = this.#nowMs + limitMs
    let isSettled = false
    const settle = (): void => {
      isSettled = true
    }
    work.then(settle, settle)
    for (await promisesSettle(); !isSettled;) {
      if (this.nextMs === Number.POSITIVE_INFINITY) throw new Error('the work is pending, but no event is left')
      if (this.nextMs > endMs) throw new Error(`the work did not settle within ${limitMs} simulated ms`)
      const { action } = this.take()
      if (action === undefined) continue
      action()
      await promisesSettle()
    }
    return work
  }
}

const isBefore = (one: ClockEvent, other: ClockEvent): boolean =>
  one.atMs < other.atMs || (one.atMs === other.atMs && one.order < other.order)
