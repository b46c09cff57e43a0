/** One life of a program on a simulated host: nothing that belongs to it happens after its end. */
export interface Owner {
  /** Number of its host. */
  readonly host: number
  isOver: boolean
  /** It stands still, as by SIGSTOP: what was to happen waits. */
  isStopped: boolean
}

export interface Event {
  atMs: number
  /** Of two events of the same time, the one that was planned first comes first. */
  order: number
  owner: Owner
  /** Undefined: it was cancelled. */
  action: (() => void) | undefined
}

/** What happens when, on a time that passes only by these events. A binary heap. */
export class Agenda {
  nowMs = 0
  /** The date at time 0. */
  startDateMs = 0
  readonly #events: Event[] = []
  #planned = 0

  get dateMs(): number {
    return this.startDateMs + Math.floor(this.nowMs)
  }

  after(ms: number, owner: Owner, action: () => void): Event {
    return this.at(this.nowMs + Math.max(ms, 0), owner, action)
  }

  at(atMs: number, owner: Owner, action: () => void): Event {
    const event = { atMs, order: this.#planned++, owner, action }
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

  /** When the next event is due; infinite: there is none. */
  get nextMs(): number {
    return this.#events[0]?.atMs ?? Number.POSITIVE_INFINITY
  }

  /** Takes the next event out, and makes it now. */
  take(): Event {
    const first = this.#events[0]
    const last = this.#events.pop()!
    const events = this.#events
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
    this.nowMs = Math.max(this.nowMs, first.atMs)
    return first
  }
}

/** Of what no program does: what the network carries, and what people do. */
export const NOBODY: Owner = { host: 0, isOver: false, isStopped: false }

const isBefore = (one: Event, other: Event): boolean =>
  one.atMs < other.atMs || (one.atMs === other.atMs && one.order < other.order)
