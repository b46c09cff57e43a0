import { usableCores } from '@walrus-log/core'
import type { PlaceOptions } from '../transport/system-messages.js'

/** Shared threads of one kind, whose turns go round. */
interface Pool {
  readonly max: number
  readonly threads: number[]
  next: number
}

/**
 * Chooses the shared thread of an actor: one of a limited number for each kind of loop, in turn, or the one of its
 * bulkhead, which starts with the first actor of that name. Shared threads stay until the system ends.
 */
export class SharedThreads {
  readonly #threadsMax: number
  readonly #pools = new Map<string, Pool>()

  /** `threadsMax`: one fewer than the cores, at least one, where it is undefined. */
  constructor(threadsMax: number | undefined) {
    this.#threadsMax = threadsMax ?? Math.max(usableCores() - 1, 1)
  }

  /** `start` makes a thread and gives its number, where there are not enough yet. */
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
