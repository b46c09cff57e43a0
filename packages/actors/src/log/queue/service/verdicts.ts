import type { EntryPacer } from './entry-pacer.js'
import { type InboxItem, isRoutine } from './queue-inbox.js'
import type { QueueStore } from './queue-store.js'
import type { Call, QueueWorkers } from './queue-workers.js'

/** A request for whether some records have become jobs. */
export type Verdict = Call<'areNew'>

/**
 * Owns the verdicts that no turn has taken, and decides which of them need not wait for an entry. They bypass the inbox, because they change
 * nothing, and may be answered while an entry is written. Pure. Only `add` may be called outside a turn.
 *
 * Invariants: `#waiting` is in the order of arrival; a verdict is answered only after a `catchUp` that began after it had arrived.
 */
export class Verdicts {
  readonly #pacer: EntryPacer
  #waiting: Verdict[] = []

  constructor(pacer: EntryPacer) {
    this.#pacer = pacer
  }

  get size(): number {
    return this.#waiting.length
  }

  add(verdict: Verdict): void {
    this.#waiting.push(verdict)
  }

  take(): Verdict[] {
    return this.#waiting.splice(0)
  }

  /**
   * Removes from `taken` the verdicts that do not wait for the turn's entry. While the workers are behind, a verdict waits for their next entry, which
   * is in this turn or due at once. Otherwise callers that await their adds would get more turns than the workers, and the backlog would only grow.
   */
  answerEarly(store: QueueStore, workers: QueueWorkers, taken: Verdict[], inbox: readonly InboxItem[]): void {
    const { isBehind } = workers
    if (isBehind && inbox.some(isRoutine)) return
    const mayWait = isBehind && inbox.length === 0 && workers.isTakeDue && !hasAnyStarted(store, taken)
    if (mayWait && this.#pacer.maybeWait()) this.#waiting = taken.splice(0).concat(this.#waiting)
    else for (const verdict of taken.splice(0)) answerVerdict(store, verdict)
  }

  /** Beside a `commit`: answers the verdicts on jobs whose ids were free. Resolves to the number of those that must wait. */
  async answerNewJobs(store: QueueStore, hasWorkers: boolean): Promise<number> {
    const taken = this.take()
    await store.catchUp(hasWorkers)
    const later = taken.filter((verdict) => {
      const isKnown = verdict.request.offsets.every((offset) => store.isSurelyNew(offset))
      if (isKnown) answerVerdict(store, verdict)
      return !isKnown
    })
    this.#waiting = later.concat(this.#waiting)
    return later.length
  }
}

/** One more answer than offsets says that the queue is full. */
export function answerVerdict(store: QueueStore, { request, resolve }: Verdict): void {
  const answers = request.offsets.map((offset) => store.isNew(offset))
  if (store.fill >= 1) answers.push(false)
  resolve(answers)
}

/** Such a job has passed the backlog. If its `add` waited for the next entry, it could expire before its caller asks for the result. */
function hasAnyStarted(store: QueueStore, verdicts: readonly Verdict[]): boolean {
  const { leases } = store.state.table
  return verdicts.some(({ request }) => request.offsets.some((offset) => leases.has(offset)))
}
