import { WalrusError } from '@walrus-log/core'
import { nextTurn } from '../client/turn.js'

/** Bounds the memory of a sender that never retries, at about 40 MB. Further refusals count as dropped at once. */
const REFUSED_MAX = 1_000_000

/**
 * The records that `send` has refused, and that have not been offered again. They are known by a checksum, because a caller may rebuild a
 * record for each try. Equal records count once: a second one cannot be told from a retry.
 */
export class RefusedRecords {
  readonly #topic: string
  readonly #checksums = new Set<number>()
  #overflow = 0
  /** The latest refusal, until its caller begins to wait. */
  #latest: number | undefined
  /** The calls of `ready` in progress. Each may be about to offer one record again. */
  #waiting = 0
  #check: Promise<void> | undefined

  constructor(topic: string) {
    this.#topic = topic
  }

  get isEmpty(): boolean {
    return this.#checksums.size === 0 && this.#overflow === 0
  }

  add(checksum: number): void {
    this.#latest = checksum
    if (this.#checksums.size < REFUSED_MAX + this.#waiting) this.#checksums.add(checksum)
    else this.#overflow++
  }

  /** The record has been offered again. Its caller learns the outcome from that call. */
  delete(checksum: number): void {
    this.#checksums.delete(checksum)
  }

  /** Returns the function that ends the wait. A caller whose wait has failed knows that its record was not sent. */
  beginWait(): (hasFailed: boolean) => void {
    const own = this.#latest
    this.#latest = undefined
    this.#waiting++
    return (hasFailed) => {
      this.#waiting--
      if (hasFailed && own !== undefined) this.delete(own)
    }
  }

  /** Rejects if records were dropped, and forgets them. Concurrent calls get the same answer. */
  requireNoneDropped(): Promise<void> {
    // By the next turn, each caller that `ready` has woken has offered its record again.
    this.#check ??= nextTurn().then(() => {
      this.#check = undefined
      const dropped = this.#overflow + Math.max(0, this.#checksums.size - this.#waiting)
      if (dropped === 0) return
      this.#checksums.clear()
      this.#overflow = 0
      throw new WalrusError(
        'INVALID_ARGUMENT',
        `send() returned false for ${dropped === 1 ? 'a record' : `${dropped} records`} of topic ${this.#topic}, which it did not get again, and so did not store; repeat the same value and key, as in \`while (!producer.send(value)) await producer.ready()\`, or create the producer with onFull: 'drop'`,
        { field: 'onFull', unacknowledged: dropped },
      )
    })
    return this.#check
  }
}
