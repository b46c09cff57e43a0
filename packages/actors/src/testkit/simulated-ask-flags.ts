import { queueMicrotask } from '../runtime/timers.js'
import type { AskFlags } from '../system/kernel/contract.js'
import type { AskFlag } from '../system/kernel/envelope.js'

/** The flags of all simulated threads. As between real threads, a flag can be read at once, and its watchers are told later. */
export class SimulatedAskFlags implements AskFlags {
  /** The watchers of each raised flag. */
  readonly #raised = new Map<number, Set<() => void>>()
  #next = 0

  raise(): { flag: AskFlag; lower(): void } {
    const at = this.#next++
    const watchers = new Set<() => void>()
    this.#raised.set(at, watchers)
    const lower = (): void => {
      this.#raised.delete(at)
      queueMicrotask(() => {
        for (const then of watchers) then()
      })
    }
    return { flag: [at, 1], lower }
  }

  isRaised([at]: AskFlag): boolean {
    return this.#raised.has(at)
  }

  whenLowered([at]: AskFlag, then: () => void): () => void {
    const watchers = this.#raised.get(at)!
    watchers.add(then)
    return () => void watchers.delete(then)
  }
}
