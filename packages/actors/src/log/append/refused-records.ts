import { WalrusError } from '@walrus-log/core'
import { nextTurn } from '../client/turn.js'

/** Bounds the memory of a sender that never retries, at about 50 MB. Further refusals count as dropped at once. */
const REFUSED_MAX = 1_000_000
/** Bounds the cost of `topic.append` beside producers that never retry. Beyond this many, it no longer counts for the oldest. */
const PRODUCERS_MAX = 1024

/** The refused records of one thread's producers of a topic. The topic's `append` may offer any of them again. */
export class TopicRefusals {
  readonly #producers = new Set<RefusedRecords>()

  get isEmpty(): boolean {
    return this.#producers.size === 0
  }

  join(refused: RefusedRecords): void {
    this.#producers.add(refused)
    if (this.#producers.size > PRODUCERS_MAX) this.leave(this.#producers.values().next().value!)
  }

  leave(refused: RefusedRecords): void {
    this.#producers.delete(refused)
  }

  /** See `RefusedRecords.delete`. One append stands for one producer's record. */
  delete(checksum: number): number {
    for (const refused of this.#producers) {
      const refusals = refused.delete(checksum)
      if (refusals > 0) return refusals
    }
    return 0
  }
}

/**
 * The records that `send` has refused, and that have not been offered again. They are known by a checksum, because a caller may rebuild a
 * record for each try. An equal record cannot be told from a retry, not even within one turn or while a caller waits: a sender may try the
 * head of its queue whenever that grows. So each refusal is counted for the report, but one offer that is taken settles them all.
 */
export class RefusedRecords {
  readonly #topic: string
  readonly #all: TopicRefusals
  /** By checksum: how often `send` has refused it. */
  readonly #refusals = new Map<number, number>()
  #overflow = 0
  /** The latest refusal, until its caller begins to wait. */
  #latest: number | undefined
  /** The calls of `ready` in progress. Each may be about to offer one record again. */
  #waiting = 0
  /** Likewise, the calls of `flush` that came right after a refusal. */
  #flushing = 0
  #isClosed = false
  #check: Promise<void> | undefined

  constructor(topic: string, all: TopicRefusals) {
    this.#topic = topic
    this.#all = all
  }

  get isEmpty(): boolean {
    return this.#refusals.size === 0 && this.#overflow === 0
  }

  /** Whether more records are left than callers are waiting. */
  get hasDropped(): boolean {
    return this.#overflow > 0 || this.#refusals.size > this.#waiting + (this.#isClosed ? 0 : this.#flushing)
  }

  /** `earlier` is what `delete` returned for this offer. */
  add(checksum: number, earlier: number): void {
    this.#latest = checksum
    if (this.#refusals.size >= REFUSED_MAX + this.#waiting + this.#flushing) this.#overflow += earlier + 1
    else this.#refusals.set(checksum, earlier + 1)
    this.#all.join(this)
  }

  /** The record has been offered again. Its caller learns the outcome from that call. Returns how often it was refused. */
  delete(checksum: number): number {
    const refusals = this.#refusals.get(checksum)
    if (refusals === undefined) return 0
    this.#refusals.delete(checksum)
    if (this.#latest === checksum) this.#latest = undefined
    if (this.#refusals.size === 0) this.#all.leave(this)
    return refusals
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

  /** Like `beginWait`. A flush right after a refusal may be how its caller waits for room, so a later call judges that record. */
  beginFlush(): ((hasFailed: boolean) => void) | undefined {
    const own = this.#latest
    if (own === undefined) return undefined
    this.#latest = undefined
    this.#flushing++
    return (hasFailed) => {
      this.#flushing--
      if (hasFailed) this.delete(own)
    }
  }

  /** Like `requireNoneDropped`, when no record can be offered after a flush any more. */
  close(): Promise<void> {
    this.#isClosed = true
    return this.requireNoneDropped()
  }

  /** Rejects if records were dropped, and forgets them. Concurrent calls get the same answer. */
  requireNoneDropped(): Promise<void> {
    // By the next turn, each caller that `ready` has woken has offered its record again.
    this.#check ??= nextTurn().then(() => {
      this.#check = undefined
      if (!this.hasDropped) return
      const refusals = this.#refusals.values().reduce((sum, count) => sum + count, 0)
      const unanswered = this.#overflow + Math.max(0, refusals - this.#waiting)
      this.#refusals.clear()
      this.#overflow = 0
      this.#latest = undefined
      this.#all.leave(this)
      throw droppedError(this.#topic, unanswered)
    })
    return this.#check
  }
}

function droppedError(topic: string, refusals: number): WalrusError {
  return new WalrusError(
    'INVALID_ARGUMENT',
    `send() returned false ${refusals === 1 ? 'once' : `${refusals} times`} for topic ${topic}, and took no record with the same key and value afterwards. Such a record is missing, unless it was sent in another form, as with a new time or id. The records that send() took are not affected, so sending everything again would double them. Repeat the same value and key, as in \`while (!producer.send(value)) await producer.ready()\`, or create the producer with onFull: 'drop'`,
    { field: 'onFull', unacknowledged: refusals },
  )
}
