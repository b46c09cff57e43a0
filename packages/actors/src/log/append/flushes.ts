import { WalrusError, whenAborted } from '@walrus-log/core'

interface Waiting {
  resolve: () => void
  reject: (error: unknown) => void
  /** Whether to reject even if every failure has already been reported by an `append`. */
  mayRepeat: boolean
  /** If the signal aborts first, this call is rejected with its reason, and leaves the result to the next one. */
  signal?: AbortSignal | undefined
  unsubscribe?: () => void
}

/** One producer's pending `flush` calls, and the records rejected since the last completed flush. */
export class Flushes {
  readonly #waiting: Waiting[] = []
  #refusal: WalrusError | undefined
  #refusedRecords = 0
  /** How many of the rejected records were already reported by their own `append`. */
  #reportedRecords = 0

  get areWaiting(): boolean {
    return this.#waiting.length > 0
  }

  /** Whether the next flush has a rejection to report. */
  get hasRefusal(): boolean {
    return this.#refusal !== undefined
  }

  /** Whether a record was rejected that no `append` has reported. */
  get hasUnreported(): boolean {
    return this.#refusedRecords > this.#reportedRecords
  }

  add(waiting: Waiting): void {
    const { signal, reject } = waiting
    if (signal) waiting.unsubscribe = whenAborted(signal, () => reject(signal.reason))
    this.#waiting.push(waiting)
  }

  noteRefused(error: WalrusError, recordCount: number): void {
    this.#refusal ??= error
    this.#refusedRecords += recordCount
  }

  /** Records that an `append` has reported the rejection of `recordCount` records. */
  noteReported(recordCount: number): void {
    this.#reportedRecords += recordCount
  }

  /** Completes all pending flushes. Called when every record is settled, or the log has closed. */
  end(): void {
    const waiting = this.#waiting.splice(0)
    for (const { unsubscribe } of waiting) unsubscribe?.()
    const active = waiting.filter(({ signal }) => !signal?.aborted)
    // All callers have aborted, so keep the error for the next flush.
    if (active.length === 0 && waiting.length > 0) return
    const error = this.#refusal
    const refused = this.#refusedRecords
    const isUnreported = this.hasUnreported
    this.#refusal = undefined
    this.#refusedRecords = 0
    this.#reportedRecords = 0
    for (const { resolve, reject, mayRepeat } of active) {
      if (error === undefined || !(isUnreported || mayRepeat)) resolve()
      else
        reject(
          new WalrusError(
            error.code,
            `${error.message.slice(error.code.length + 2)} (${refused} records sent were not acknowledged)`,
            { cause: error.cause, unacknowledged: refused },
          ),
        )
    }
  }
}
