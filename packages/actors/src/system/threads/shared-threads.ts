import { usableCores } from '@walrus-log/core'
import type { PlaceOptions } from '../transport/system-messages.js'

/** Shared threads of one kind, assigned round-robin. */
interface Pool {
  readonly max: number
  readonly threads: number[]
  next: number
}

/**
 * Chooses an actor's shared thread: round-robin from a bounded pool per kind of loop, or the thread of its bulkhead, which starts with the
 * bulkhead's first actor. Shared threads run until the system closes.
 */
export class SharedThreads {
  readonly #threadsMax: number
  readonly #pools = new Map<string, Pool>()

  /** `threadsMax` defaults to the number of cores minus one, and at least 1. */
  constructor(threadsMax: number | undefined) {
    this.#threadsMax = threadsMax ?? Math.max(usableCores() - 1, 1)
  }

  /** If the pool is not full, calls `start` to start a thread and get its number. */
  choose(options: PlaceOptions, start: (options: PlaceOptions) => number): number {
    const { loop, bulkhead } = options
    const name = nameOf(options)
    const pool = this.#pools.get(name) ?? { max: bulkhead === undefined ? this.#threadsMax : 1, threads: [], next: 0 }
    this.#pools.set(name, pool)
    const { threads, max } = pool
    if (threads.length < max) {
      const threadName = bulkhead === undefined ? `${name} ${threads.length}` : name
      const thread = start({ placement: 'shared', loop, name: threadName, bulkhead })
      threads.push(thread)
      return thread
    }
    return threads[pool.next++ % threads.length]
  }
}

function nameOf({ loop, bulkhead }: PlaceOptions): string {
  const kind = loop === 'blocking' ? 'shared blocking' : 'shared'
  return bulkhead === undefined ? kind : `${kind} ${JSON.stringify(bulkhead)}`
}
