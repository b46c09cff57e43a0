import { endTurn } from '../log/client/turn.js'
import { partsLoaded } from '../runtime/load-part.js'
import { setImmediate } from '../runtime/timers.js'

interface Event {
  readonly atMs: number
  readonly action: () => void
}

/** Saved here, before the kit replaces the package's timers. */
const setRealImmediate = setImmediate
const realTurn = (): Promise<void> => new Promise((resolve) => void setRealImmediate(resolve))

/**
 * The event loop of a simulated process. Due events run automatically, one per turn of the real event loop, so that all promises settle
 * between two events. The clock moves only in `moveTo`.
 *
 * Invariant: `#events` is sorted by time, and by arrival order within the same time.
 */
export class EventLoop {
  #nowMs = 0
  #events: Event[] = []
  #running: Promise<void> | undefined
  /** Pending real work, such as I/O. The clock does not move until it has finished. */
  readonly #holds = new Set<Promise<unknown>>()
  /** The number of events since `settle` was called. Undefined outside `settle`. */
  #count: number | undefined
  readonly #eventsMax: number

  /** `eventsMax` is the number of events at one instant that counts as an endless loop. */
  constructor(eventsMax: number) {
    this.#eventsMax = eventsMax
  }

  get nowMs(): number {
    return this.#nowMs
  }

  /** The time at which the next event is due. */
  get nextMs(): number {
    return this.#events[0]?.atMs ?? Number.POSITIVE_INFINITY
  }

  after(ms: number, action: () => void): { cancel(): void } {
    const event = { atMs: this.#nowMs + ms, action }
    this.#events.splice(this.#events.findLastIndex(({ atMs }) => atMs <= event.atMs) + 1, 0, event)
    if (ms === 0) void this.#run()
    return {
      cancel: () => {
        const index = this.#events.indexOf(event)
        if (index !== -1) this.#events.splice(index, 1)
      },
    }
  }

  /** Makes `settle` wait for the promise. */
  hold(promise: Promise<unknown>): void {
    const release = (): void => void this.#holds.delete(hold)
    const hold = promise.then(release, release)
    this.#holds.add(hold)
  }

  /** Resolves to true when nothing is left to do at the present time, or to false if the events never end. */
  async settle(): Promise<boolean> {
    this.#count = 0
    try {
      for (await this.#run(); this.#count < this.#eventsMax; await this.#run()) {
        if (this.#holds.size > 0) await Promise.race(this.#holds)
        else if (this.nextMs > this.#nowMs) return true
      }
      return false
    } finally {
      this.#count = undefined
    }
  }

  /** Resolves when the events that are due have run. */
  idle(): Promise<void> {
    return this.#run()
  }

  /** Moves the clock. The caller must not skip past an event, and must call `settle` afterwards. */
  moveTo(nowMs: number): void {
    this.#nowMs = Math.max(this.#nowMs, nowMs)
  }

  /** Drops all events and holds. */
  clear(): void {
    this.#events = []
    this.#holds.clear()
  }

  #run(): Promise<void> {
    this.#running ??= this.#runDue()
    return this.#running
  }

  async #runDue(): Promise<void> {
    for (await drain(); this.nextMs <= this.#nowMs; await drain()) {
      if (this.#count !== undefined && ++this.#count >= this.#eventsMax) break
      try {
        this.#events.shift()!.action()
      } catch (error) {
        // Rethrow the error as an uncaught exception, as a real timer would.
        setRealImmediate(() => {
          throw error
        })
      }
    }
    this.#running = undefined
  }
}

/** Lets promises settle and lazily loaded modules finish loading, which takes real time. */
async function drain(): Promise<void> {
  for (let loaded: Promise<unknown> | undefined; loaded !== partsLoaded();) {
    loaded = partsLoaded()
    await loaded
    await realTurn()
  }
  endTurn()
}
