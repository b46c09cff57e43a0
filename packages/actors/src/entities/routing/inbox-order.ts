import type { InboxHeaders } from './messages.js'

/** A sender is forgotten once at least this many other senders have appeared since its last message. Each takes about 60 bytes. */
const SENDERS_MAX = 50_000

/**
 * Admits each sender's messages of one epoch once and in order. After an outage a sender appends all its unanswered messages again, so
 * the inbox may contain a duplicate, or a message whose predecessor was never stored. Pure.
 */
export class InboxOrder {
  /** The number of the last admitted message, by sender. */
  #last = new Map<number, number>()
  /** The previous generation of `#last`. It is kept because forgetting a busy sender would block its unanswered messages forever. */
  #older: Map<number, number> | undefined

  /** Returns false for a duplicate, or if the message's predecessor is missing. In the latter case the sender will resend both in order. */
  admits({ sender, call, after }: InboxHeaders): boolean {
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
