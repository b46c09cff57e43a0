// The sender's side of `recordsMax`: chooses the records that travel with a key's next one, and remembers their outcomes. The shard's side
// is `../record-series.ts`.
//
// `each` still delivers every record, in order, and so keeps the cursors, the attempts and the crash marks. A record that an earlier message
// has handled merely returns at once. A failure in a series costs no attempt: the record is then sent alone.

import type { Delivery } from '@walrus-log/core'
import type { LogRecord } from '../../log/read/batch.js'
import type { SeriesAnswer } from './messages.js'

/** A key's further records join its message until it has this size. */
const MESSAGE_BYTES_MAX = 256 * 1024

export class SeriesSender<Value> {
  readonly #recordsMax: number
  /** How many records the message that begins with this one may have, if fewer than usual. It is 0 once the record is handled. */
  readonly #limits = new WeakMap<LogRecord<Value>, number>()

  constructor(recordsMax: number) {
    this.#recordsMax = recordsMax
  }

  isHandled({ item }: Delivery<LogRecord<Value>>): boolean {
    return this.#limits.get(item!) === 0
  }

  /** The records that may travel with this one. */
  followersOf(first: Delivery<LogRecord<Value>>): LogRecord<Value>[] {
    const followers: LogRecord<Value>[] = []
    if (first.tries > 0) return followers
    const limit = this.#limits.get(first.item!) ?? this.#recordsMax
    let bytes = first.item!.storedBytes
    for (let next = first.follower; next !== undefined && followers.length + 1 < limit; next = next.follower) {
      bytes += next.item!.storedBytes
      if (bytes > MESSAGE_BYTES_MAX || next.suspicion > 0) break
      followers.push(next.item!)
    }
    if (first.suspicion === 0) return followers
    // Any of them may have ended the process in this record's call.
    this.sendAlone(followers)
    return []
  }

  /** For records among which one may block or end its entity's thread. Only a message of its own shows which. */
  sendAlone(records: readonly LogRecord<Value>[]): void {
    for (const record of records) this.#limits.set(record, 1)
  }

  /** Returns how many records were handled, including the first. A shard of 0.9.0 handles only that one, and answers nothing. */
  onAnswer(followers: readonly LogRecord<Value>[], answer: SeriesAnswer | null | undefined): number {
    const { handled, hasFailed } = answer ?? { handled: 1 }
    if (handled === 0) return 0
    for (const record of followers.slice(0, handled - 1)) this.#limits.set(record, 0)
    const next = followers[handled - 1]
    // Otherwise the records of a slow entity would be sent many times.
    if (next !== undefined) this.#limits.set(next, hasFailed ? 1 : Math.min(2 * handled, this.#recordsMax))
    return handled
  }
}
