import { WalrusError } from '@walrus-log/core'
import { withinDeadline } from './deadline.js'

/** Closing takes a commit, so an outage or a stalled disk can delay it for long. The owner's successor then starts beside it. */
const CLOSING_MS_MAX = 5000

/** The method by which a journaled actor's behaviour supplies `Scope.whenDurable`. */
export const WHEN_DURABLE = Symbol('whenDurable')

export interface DurableState {
  [WHEN_DURABLE]?(): Promise<unknown> | undefined
}

/** What one incarnation of an actor has opened, and must not outlive it. */
export class Scope {
  /** Set once the scope has ended. Calls that it cuts short reject with this. */
  reason: WalrusError | undefined
  /** The error for which the incarnation ends, from when it has failed. */
  failure: Error | undefined
  readonly #owned = new Set<() => unknown>()

  /** Whether a handler may have failed because the actor has begun to stop or restart. The actor's context sets this, and the next. */
  isCausedByEnd: (error: unknown) => boolean = () => false
  /** Returns a test of whether any of this thread's asks that are now in the actor's mailbox still awaits its answer. */
  watchQueuedAsks: () => () => boolean = () => () => false
  /**
   * Set for a journaled actor. Resolves when all that its state now shows is durable, and rejects if an append fails or has failed. Returns undefined
   * if there is nothing to wait for.
   */
  whenDurable: DurableState[typeof WHEN_DURABLE]

  requireOpen(): void {
    if (this.reason !== undefined) throw this.reason
  }

  /** `close` is called when the scope ends, unless the result has been called first. */
  own(close: () => unknown): () => void {
    this.#owned.add(close)
    return () => void this.#owned.delete(close)
  }

  /** Closes everything. Returns undefined if nothing was open. Never rejects: what could not be committed is redelivered. */
  end(): Promise<unknown> | undefined {
    this.reason ??= new WalrusError(
      'CLOSED',
      "the actor that opened this has stopped or restarted; open topics and queues in each incarnation, with that incarnation's context.walrus",
    )
    if (this.#owned.size === 0) return undefined
    const owned = [...this.#owned]
    this.#owned.clear()
    return withinDeadline(Promise.allSettled(owned.map((close) => close())), CLOSING_MS_MAX)
  }
}
