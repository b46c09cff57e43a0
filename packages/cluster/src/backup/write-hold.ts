// Briefly delays writes at this node, so that a backup can take a consistent cut of the cluster.

import type { Timer } from '@walrus-log/core'
import type { Machine } from '../machine.js'

/** Limit on how long a write is held, even if several backups overlap or one crashes. */
export const HOLD_MS_MAX = 4000

/**
 * Holds writes, and resumes them in arrival order. A cut's consistency does not depend on the hold: see `cutCluster`.
 *
 * Invariant: `#waiting` is empty unless `#holds` has an entry.
 */
export class WriteHold {
  readonly #machine: Pick<Machine, 'after'>
  /** The active holds, keyed by an id that the backup chooses. */
  readonly #holds = new Map<number, Timer>()
  #limit: Timer | undefined
  #waiting: (() => void)[] = []

  constructor(machine: Pick<Machine, 'after'>) {
    this.#machine = machine
  }

  /** Holds writes for `ms` from now; 0 ends the hold with that id. */
  hold(id: number, ms: number): void {
    this.#holds.get(id)?.cancel()
    this.#holds.delete(id)
    if (ms > 0) {
      const end = (): void => this.hold(id, 0)
      this.#holds.set(id, this.#machine.after(ms, end))
      this.#limit ??= this.#machine.after(HOLD_MS_MAX, () => this.#release())
    } else if (this.#holds.size === 0) this.#release()
  }

  #release(): void {
    for (const timer of this.#holds.values()) timer.cancel()
    this.#holds.clear()
    this.#limit?.cancel()
    this.#limit = undefined
    const waiting = this.#waiting
    this.#waiting = []
    for (const resume of waiting) resume()
  }

  /** Wraps `method` so that calls wait while writes are held. */
  gated<Args extends unknown[], Result>(
    method: (...args: Args) => Promise<Result>,
  ): (...args: Args) => Promise<Result> {
    return (...args) => {
      if (this.#holds.size === 0) return method(...args)
      return new Promise((resolve) => this.#waiting.push(() => resolve((async () => method(...args))())))
    }
  }
}
