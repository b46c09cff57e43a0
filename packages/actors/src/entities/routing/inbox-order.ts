import type { InboxHeaders } from './messages.js'

/** A sender is forgotten once at least this many others have sent since its last message. Each takes some 60 bytes. */
const SENDERS_MAX = 50_000

/**
 * Lets each sender's messages of one epoch pass once and in order. After an outage a sender appends all its open messages again, so the
 * inbox may have a message twice, or one whose predecessor was never stored. Pure.
 */
export class InboxOrder {
  /** By sender: the number of the last message that has passed. */
  #last = new Map<number, number>()
  /** The same from before `#last` was full. A busy sender must not be forgotten, because its open messages would never pass. */
  #older: Map<number, number> | undefined

  /** False: it is a duplicate, or it will be resent after its predecessor. */
  admits({ sender, call, after }: InboxHeaders): boolean {
    // Earlier releases name no sender, and append a message once in an epoch.
    if (sender === undefined) return true
    const last = this.#last.get(sender) ?? this.#older?.get(sender) ?? -1
    if (call <= last || (after !== undefined && after > last)) return false
    this.#last.set(sender, call)
    if (this.#last.size > SENDERS_MAX) {
      this.#older = this.#last
      this.#last = new Map()
    }
    return true
  }
}
