import { usableCores } from '@walrus-log/core'
import type { PlaceOptions } from '../transport/system-messages.js'

/** Shared threads of one kind, assigned round-robin. */
interface Pool {
  readonly max: number
  readonly threads: number[]
  next: number
}

/** This many bulkheads without actors keep their threads, so that a short-lived actor need not start one. */
const IDLE_BULKHEADS_MAX = 8

interface Bulkhead {
  readonly name: string
  /** For each thread, how many children its actors have here, including those that are being spawned or restarted. No count is 0. */
  readonly children: Map<number, number>
}

/**
 * Chooses an actor's shared thread: round-robin from a bounded pool per kind of loop, or the thread of its bulkhead, which starts with the
 * bulkhead's first actor. Shared threads run until the system closes, except those of idle bulkheads.
 */
export class SharedThreads {
  readonly #threadsMax: number
  readonly #pools = new Map<string, Pool>()
  /** By thread number. */
  readonly #bulkheads = new Map<number, Bulkhead>()
  /** The threads of the bulkheads without children, the longest idle first. */
  readonly #idle = new Set<number>()
  readonly #retire: (thread: number) => void

  /** `threadsMax` defaults to the number of cores minus one, and at least 1. `retire` receives each thread that will not be chosen again. */
  constructor(threadsMax: number | undefined, retire: (thread: number) => void) {
    this.#retire = retire
    this.#threadsMax = threadsMax ?? Math.max(usableCores() - 1, 1)
  }

  /** If the pool is not full, calls `start` to start a thread and get its number. */
  choose(options: PlaceOptions, start: (options: PlaceOptions) => number): number {
    const { loop, bulkhead } = options
    const name = nameOf(options)
    const pool = this.#pools.get(name) ?? { max: bulkhead === undefined ? this.#threadsMax : 1, threads: [], next: 0 }
    const { threads, max } = pool
    if (threads.length < max) {
      const threadName = bulkhead === undefined ? `${name} ${threads.length}` : name
      const thread = start({ placement: 'shared', loop, name: threadName, bulkhead })
      threads.push(thread)
      this.#pools.set(name, pool)
      if (bulkhead !== undefined) this.#bulkheads.set(thread, { name, children: new Map() })
      return thread
    }
    return threads[pool.next++ % threads.length]
  }

  /** Counts a child in `thread`, if that is a bulkhead's. */
  addChild(thread: number, parentThread: number): void {
    const children = this.#bulkheads.get(thread)?.children
    children?.set(parentThread, (children.get(parentThread) ?? 0) + 1)
    this.#idle.delete(thread)
  }

  removeChild(thread: number, parentThread: number): void {
    const children = this.#bulkheads.get(thread)?.children
    const count = children?.get(parentThread) ?? 0
    if (count > 1) children!.set(parentThread, count - 1)
    else this.#removeChildren(thread, parentThread)
  }

  /** Children are killed when their parent's thread ends. */
  onThreadEnded(parentThread: number): void {
    for (const thread of this.#bulkheads.keys()) this.#removeChildren(thread, parentThread)
  }

  #removeChildren(thread: number, parentThread: number): void {
    const children = this.#bulkheads.get(thread)?.children
    if (!children?.delete(parentThread) || children.size > 0) return
    this.#idle.add(thread)
    if (this.#idle.size <= IDLE_BULKHEADS_MAX) return
    const [oldest] = this.#idle
    this.#idle.delete(oldest)
    this.#pools.delete(this.#bulkheads.get(oldest)!.name)
    this.#bulkheads.delete(oldest)
    this.#retire(oldest)
  }
}

function nameOf({ loop, bulkhead }: PlaceOptions): string {
  const kind = loop === 'blocking' ? 'shared blocking' : 'shared'
  return bulkhead === undefined ? kind : `${kind} ${JSON.stringify(bulkhead)}`
}
