import type { JobTable } from './job-table.js'
import { ANSWER_BYTES } from './queue-views.js'
import type { Call } from './queue-workers.js'
import { storedBytesOf } from './request-bytes.js'

/** A request, or an action of the service that must run within a turn. */
export type InboxItem = Call | ((nowMs: number) => void)

/** Whether it is a take or a report, which a busy worker sends all the time. */
export const isRoutine = (item: InboxItem): boolean =>
  typeof item !== 'function' && (item.request.op === 'take' || item.request.op === 'report')

/**
 * Owns the items that the service's next turn applies. Pure.
 *
 * Invariant: `#items` is in the order of arrival, even after `putBack`.
 */
export class QueueInbox {
  #items: InboxItem[] = []
  #hasLeftCalls = false

  /** Whether the last `take` has left calls for the next turn. */
  get hasLeftCalls(): boolean {
    return this.#hasLeftCalls
  }

  add(item: InboxItem): void {
    this.#items.push(item)
  }

  /** Leaves reports for the next turn if their results would make the entry too large. */
  take(table: JobTable): InboxItem[] {
    let bytes = 0
    const end = this.#items.findIndex((item) => {
      if (bytes >= ANSWER_BYTES) return true
      if (typeof item !== 'function') bytes += storedBytesOf(table, item.request)
      return false
    })
    this.#hasLeftCalls = end >= 0
    return this.#items.splice(0, end < 0 ? this.#items.length : end)
  }

  /** Undoes the last `take`. */
  putBack(items: InboxItem[]): void {
    this.#items = items.concat(this.#items)
  }
}
