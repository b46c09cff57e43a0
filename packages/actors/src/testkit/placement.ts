import { WalrusError } from '@walrus-log/core'
import type { KernelServices } from '../system/kernel/contract.js'

/** What the placement of actors does with simulated threads. */
export interface PlacedThreads {
  /** Whether it lives. */
  has(thread: number): boolean
  start(thread: number): void
  end(thread: number, reason: 'killed' | 'stopped'): void
}

/** In which simulated thread an actor is placed, and when such a thread has done its part. */
export class Placement {
  readonly #threads: PlacedThreads
  readonly #shared: readonly number[]
  readonly #bulkheads = new Map<string, number>()
  /** Threads whose actor needs them no more: none takes their place. */
  readonly #givenUp = new Set<number>()
  #nextThread: number
  #nextShared = 0

  /** `count`: threads that there are from the start, the first of which has shared actors only where it is alone. */
  constructor(count: number, threads: PlacedThreads) {
    this.#threads = threads
    this.#shared = count > 1 ? Array.from({ length: count - 1 }, (_, index) => index + 1) : [0]
    this.#nextThread = count
  }

  async place({ placement, bulkhead }: Parameters<KernelServices['place']>[0]): Promise<number> {
    const thread = this.#threadFor(placement, bulkhead)
    if (!this.#threads.has(thread)) this.#threads.start(thread)
    return thread
  }

  release(thread: number, isNow: boolean): void {
    const isShared = this.#shared.includes(thread) || [...this.#bulkheads.values()].includes(thread)
    if (!isShared) this.#givenUp.add(thread)
    if (isNow) this.#threads.end(thread, 'killed')
    else if (!isShared) this.#threads.end(thread, 'stopped')
  }

  async replace(thread: number): Promise<void> {
    if (this.#givenUp.has(thread)) throw new WalrusError('SPAWN_FAILED', `thread ${thread} was released`)
    if (!this.#threads.has(thread)) this.#threads.start(thread)
  }

  #threadFor(placement: 'pinned' | 'shared', bulkhead: string | undefined): number {
    if (bulkhead !== undefined) {
      const thread = this.#bulkheads.get(bulkhead) ?? this.#nextThread++
      this.#bulkheads.set(bulkhead, thread)
      return thread
    }
    return placement === 'pinned' ? this.#nextThread++ : this.#shared[this.#nextShared++ % this.#shared.length]
  }
}
