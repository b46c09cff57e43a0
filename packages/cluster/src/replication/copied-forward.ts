// Some logs shorten themselves: they copy their live state to their end, and then trim their start. A replica that applied such a trim
// before receiving the copies would lose state that a rescue may need.

import type { TopicConfig } from '@walrus-log/core'
import { isOwnTopic } from '../metadata/own-topics.js'

/**
 * Whether the topic is copied forward, as a journal is by its snapshot, and a queue by its service. With an object store, replicas also drop uploaded records, which
 * cannot be undone, so the leader instead delays a journal's trim until all replicas have the snapshot (`TopicAdminApi`).
 */
export const isCopiedForward = ({ name, owner }: TopicConfig, hasStore: boolean): boolean =>
  isOwnTopic(name) || (copiesForward(owner) && !hasStore)

export const copiesForward = (owner: TopicConfig['owner']): boolean => owner === 'journal' || owner === 'queue'

/**
 * Delays a follower's trims until it has the records that were copied forward. Those records were committed before the trim was requested,
 * so they lie below the committed offset of any leader that knows of the trim.
 */
export class DelayedTrim {
  #safe = 0
  #pending: { before: number; committed: number } | undefined

  /** Records a trim and the leader's committed offset. A pending trim is never replaced, or a follower that always lags would never trim. */
  announce(before: number, committed: number): void {
    if (before > this.#safe) this.#pending ??= { before, committed }
  }

  /** Returns the offset below which a follower may delete records, given that it has synced the log up to `committed`. */
  safeAt(committed: number): number {
    if (this.#pending !== undefined && committed >= this.#pending.committed) {
      this.#safe = this.#pending.before
      this.#pending = undefined
    }
    return this.#safe
  }
}
