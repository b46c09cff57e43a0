import { OFFER_SEQUENCE, OFFER_WORKER } from './queue-format.js'
import type { InboxItem } from './queue-inbox.js'
import type { QueueStore } from './queue-store.js'
import type { QueueWorkers, Take } from './queue-workers.js'

/** A caller that adds a job so soon after a result is likely to await this one too. */
const NEXT_JOB_MS = 100

/**
 * Decides which take an entry's offer covers, and whether that start is *held*: its own entry waits, to share a sync with the job's outcome. The
 * offer itself is part of the last entry, and so is in the store. Pure. Call it only within a turn. See "Invariants" in ../README.md.
 *
 * Invariant: `isHeld` becomes or stays true only while `store.hasOnlyOfferedJob`, so a successor would find all that is not written.
 */
export class OfferedStarts {
  readonly #store: QueueStore
  readonly #workers: QueueWorkers
  #isHeld = false
  /** When a turn has last ended a wait for a result. */
  #resultMs = 0

  constructor(store: QueueStore, workers: QueueWorkers) {
    this.#store = store
    this.#workers = workers
  }

  /** Whether an offered start has no entry of its own yet. */
  get isHeld(): boolean {
    return this.#isHeld
  }

  /** Whether the last entry's offer is for a worker that has gone. Another entry must then revoke it. */
  get isOfferStale(): boolean {
    const { offer } = this.#store
    return offer !== null && !this.#workers.has(offer[OFFER_WORKER])
  }

  /** Whether the last entry has made the take's only start durable in advance. */
  readonly isOffered = ({ call: { request }, reply, granted, noticed }: Take): boolean => {
    const { offer, offered } = this.#store
    if (offer === null || !offered?.isValid || reply.cancelled.length + noticed.length > 0) return false
    return (
      offer[OFFER_WORKER] === request.worker &&
      offer[OFFER_SEQUENCE] === request.sequence &&
      granted.length === 1 &&
      granted[0] === offered.job
    )
  }

  /** Call in a turn that ends a wait for a result. */
  noteResult(nowMs: number): void {
    this.#resultMs = nowMs
  }

  /** Call in a turn that answers anything but takes, because such answers need the entry. */
  endHold(): void {
    this.#isHeld = false
  }

  /** Call in any other turn. It begins, continues or ends a hold. `offered` is the take that `isOffered`. */
  updateHold(inbox: readonly InboxItem[], takes: readonly Take[], offered: Take | undefined, nowMs: number): void {
    this.#isHeld = takes.length <= Number(offered !== undefined) && this.#mayHold(inbox, offered !== undefined, nowMs)
  }

  /**
   * An offered start is durable already, and its entry could make no offer before the worker's next take. So for callers that await one result after
   * another, it waits for that take, and a quick job's outcome joins it. If the take says that the job is ending, it also waits for the report.
   */
  #mayHold(inbox: readonly InboxItem[], isNewStart: boolean, nowMs: number): boolean {
    const isWanted = isNewStart ? Math.abs(nowMs - this.#resultMs) < NEXT_JOB_MS : this.#isHeld
    if (!isWanted || !this.#store.hasOnlyOfferedJob) return false
    if (this.#workers.isEnding(this.#store.offered!.job)) return inbox.every(isWaitOrTake)
    return inbox.every(isWait) && this.#workers.offer(nowMs) === null
  }
}

const isWait = (item: InboxItem): boolean => typeof item !== 'function' && item.request.op === 'result'

const isWaitOrTake = (item: InboxItem): boolean =>
  isWait(item) || (typeof item !== 'function' && item.request.op === 'take')
