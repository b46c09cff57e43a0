// Finds out whether another actor has written to a journal, so that its previous actor never answers from a stale state.

import { systemErrorCode, WalrusError } from '@walrus-log/core'
import type { Topic } from '../log/topic.js'
import { toError } from '../system/kernel/errors.js'
import type { JournalRecord } from './recovery.js'

/** A record's place in the journal. */
export interface JournalPlace {
  readonly offset: number
  readonly sequence: number
}

/** The journal, as its actor knows it. */
export interface KnownJournal {
  /** Where the actor's next record belongs. */
  next(): JournalPlace
  read(from: number): AsyncIterable<Iterable<JournalRecord>>
}

export interface CheckRequest {
  /** Called once, and never synchronously. The error is `PRODUCER_FENCED` if the journal had another actor's record before the request. */
  settle(error: Error | undefined): void
}

/**
 * The next append of events settles all requests, because it fails if it is fenced. Without one, or if it fails otherwise, the
 * journal's end is searched. The caller also waits for its earlier events, so a record is another actor's if it follows all of this actor's,
 * or has taken the place of a snapshot.
 *
 * Invariant: no events were appended since any request in `#waiting` or `#searching` was made.
 */
export class TakeoverCheck {
  /** The newest snapshot, unless it is known to be stored. */
  openSnapshot: JournalPlace | undefined
  readonly #topic: Topic<unknown>
  readonly #journal: KnownJournal
  /** No record below this offset is another actor's. */
  #offsetChecked = 0
  /** A search that has begun cannot vouch for a later request. */
  #waiting: CheckRequest[] = []
  #searching: CheckRequest[] = []
  #isRunning = false

  constructor(topic: Topic<unknown>, journal: KnownJournal) {
    this.#topic = topic
    this.#journal = journal
  }

  /** False if this thread can see that the journal has no other actor's record. */
  get isNeeded(): boolean {
    return this.#topic.parts.client.hasOtherWriters || this.#topic.offsets()[0].next > this.#offsetUnchecked
  }

  get #offsetUnchecked(): number {
    return Math.max(this.#offsetChecked, (this.openSnapshot ?? this.#journal.next()).offset)
  }

  add(request: CheckRequest): void {
    this.#waiting.push(request)
    if (!this.#isRunning) void this.#run()
  }

  /** Called right after `count` events were appended. */
  onAppending(appended: Promise<unknown>, count: number): void {
    if (this.#waiting.length === 0 && this.#searching.length === 0) return
    const requests = this.#searching.splice(0).concat(this.#waiting.splice(0))
    const { offset, sequence } = this.#journal.next()
    const snapshot = this.openSnapshot
    const from = Math.max(this.#offsetChecked, snapshot?.offset ?? offset - count)
    const onFailed = async (error: Error): Promise<void> => {
      // The requests came before these events, and need not fail with them.
      const isClear =
        systemErrorCode(error) !== 'PRODUCER_FENCED' && (await this.#isClear(from, sequence - count, snapshot))
      settleAll(requests, isClear ? undefined : error)
    }
    appended.then(
      () => settleAll(requests, undefined),
      (error) => onFailed(toError(error)),
    )
  }

  /** Whether the journal is known to end before a failed append. A record in its place proves no takeover, because it may be from that append. */
  async #isClear(from: number, sequenceNext: number, snapshot: JournalPlace | undefined): Promise<boolean> {
    try {
      await this.#refresh()
      await this.#searchFrom(from, (record) => isForeign(record, sequenceNext, snapshot))
      return true
    } catch {
      return false
    }
  }

  async #run(): Promise<void> {
    this.#isRunning = true
    // The commands of this turn may still append.
    await undefined
    while (this.#waiting.length > 0) {
      this.#searching = this.#waiting.splice(0)
      const error = await this.#search().then(() => undefined, toError)
      settleAll(this.#searching.splice(0), error)
    }
    this.#isRunning = false
  }

  async #search(): Promise<void> {
    await this.#refresh()
    const next = await this.#searchFrom(this.#offsetUnchecked, (record) =>
      isForeign(record, this.#journal.next().sequence, this.openSnapshot),
    )
    if (next !== undefined && this.#searching.length > 0) this.#offsetChecked = next
  }

  async #refresh(): Promise<void> {
    const { name, parts } = this.#topic
    if (parts.client.hasOtherWriters) await parts.client.control.refresh(name, 0)
  }

  /** Throws if a record matches. Resolves to the journal's end, or to undefined if there was nothing to read. */
  async #searchFrom(from: number, matches: (record: JournalRecord) => boolean): Promise<number | undefined> {
    const { first, next } = this.#topic.offsets()[0]
    if (next <= from) return undefined
    // In a cluster, opening a producer consumes an offset without writing a record.
    for await (const records of this.#journal.read(Math.max(from, first))) {
      for (const record of records) if (matches(record)) throw replacedError(this.#topic.name)
    }
    return next
  }
}

function isForeign(record: JournalRecord, sequenceNext: number, openSnapshot: JournalPlace | undefined): boolean {
  const { offset, sequence = offset } = record
  return sequence >= sequenceNext || (sequence === openSnapshot?.sequence && !record.isSnapshot)
}

function settleAll(requests: readonly CheckRequest[], error: Error | undefined): void {
  for (const request of requests) request.settle(error)
}

function replacedError(name: string): WalrusError {
  return new WalrusError(
    'PRODUCER_FENCED',
    `another actor has taken over journal ${name}; send the message to that one`,
  )
}
