// Some logs shorten themselves: they copy their live state to their end, and then trim their start. A replica that applied such a trim
// without the copies would lose state that it had, and a rescue may need that.

import type { TopicConfig } from '@walrus-log/core'
import { isOwnTopic } from '../metadata/own-topics.js'

/**
 * A journal's copy is its snapshot. With an object store, its replicas also drop what only the store keeps, which cannot be taken back.
 * There the leader delays a trim until all replicas have the snapshot (`TopicAdminApi`).
 */
export const isCopiedForward = ({ name, owner }: TopicConfig, hasStore: boolean): boolean =>
  isOwnTopic(name) || (owner === 'journal' && !hasStore)

/**
 * Delays a follower's trims until it has the copies. They were committed before the trim was requested, so they lie below the committed
 * offset of any leader that knows of the trim.
 */
export class DelayedTrim {
  #safe = 0
  #pending: { before: number; committed: number } | undefined

  /** Both offsets are the leader's. An earlier pair stays until it is reached, so that a follower which always lags still trims. */
  announce(before: number, committed: number): void {
    if (before > this.#safe) this.#pending ??= { before, committed }
  }

  /** The offset below which a follower may delete records, if it has synced the log up to `committed`. */
  safeAt(committed: number): number {
    if (this.#pending !== undefined && committed >= this.#pending.committed) {
      this.#safe = this.#pending.before
      this.#pending = undefined
    }
    return this.#safe
  }
}
