// Redrives and discards dead letters. Each call joins `REDRIVE_GROUP`, so two calls never process the same partition at once.

import {
  type Cursor,
  consumerFencedError,
  cursorOfSpans,
  isWalrusError,
  OPEN_SPANS_MAX,
  REDRIVE_GROUP,
  type Share,
  unlessAborted,
  WalrusError,
} from '@walrus-log/core'
import { sleep } from '../../../runtime/timers.js'
import type { Membership } from '../../client/group-messages.js'
import type { LogRecord } from '../../read/batch.js'
import { highWatermark } from '../../read/reader.js'
import type { DeadLetter } from '../dead-letters.js'
import { type GroupClient, memberIdentity } from '../group-client.js'
import type { AdministeredTopic } from './administered-topic.js'
import { type LetterRunOptions, letterMatcher } from './letter-options.js'
import { Origins } from './origins.js'
import {
  type LetterPlan,
  type LetterRange,
  letterOf,
  matchingLetters,
  pendingSpans,
  planLetters,
  readSpans,
  spansWithin,
} from './pending-letters.js'

/** How many letters are redriven per sync and commit. After a crash, up to this many may be redriven twice. */
const LETTERS_AT_ONCE = 100
const BYTES_AT_ONCE = 1024 * 1024
/** How many letters are discarded per commit. This exceeds `LETTERS_AT_ONCE` because discarding appends no records. */
const DISCARDS_AT_ONCE = 10_000
/** How long a call waits for partitions that another call holds. */
const BUSY_MS = 30_000
const BUSY_PAUSE_MS = 100

/** Stores that these letters are done, and that `pending` remains. Returns the letters that a full buffer has refused, which stay pending too. */
type Commit = (letters: LogRecord<unknown>[], pending: number[], next: number) => Promise<LogRecord<unknown>[]>

type LetterTopic = AdministeredTopic & { access: { groups: GroupClient } }

/** One call of `Topic.redrive` or `Topic.discard`. It ignores letters that arrive meanwhile, or a record that keeps failing would loop forever. */
export class LetterRun {
  done = 0
  skipped = 0
  superseded = 0
  readonly #topic: LetterTopic
  readonly #options: LetterRunOptions
  /** Undefined when discarding. */
  readonly #origins: Origins | undefined
  #plan!: LetterPlan
  #isWatchingKeys = false

  constructor(topic: LetterTopic, how: 'redrive' | 'discard', options: LetterRunOptions) {
    this.#topic = topic
    this.#options = options
    this.#origins = how === 'redrive' ? new Origins(topic) : undefined
  }

  /** `only` replaces the ranges that the options select. */
  async run(only?: LetterRange[]): Promise<this> {
    const { signal } = this.#options
    signal?.throwIfAborted()
    this.#plan = await planLetters(this.#topic, this.#options)
    if (only !== undefined) this.#plan.ranges = only
    const { cursors, ranges } = this.#plan
    // A topic without dead letters was probably named by mistake. Do not create the group there, because its lag would grow forever.
    if (cursors.size === 0 && !(await this.#hasLetter(ranges))) return this
    try {
      if (this.#options.dryRun) {
        for (const range of ranges) await this.#runPartition(cursors.get(range.partition), range, this.#check)
        return this
      }
      let left = ranges
      for (let waitedMs = 0; left.length > 0 && !this.#isFull;) {
        const before = left.length
        left = await this.#runGranted(left)
        if (left.length < before) continue
        if (waitedMs >= BUSY_MS) throw this.#busy()
        waitedMs += BUSY_PAUSE_MS
        await unlessAborted(signal, sleep(BUSY_PAUSE_MS))
      }
      return this
    } finally {
      await this.#origins?.close()
    }
  }

  get #isFull(): boolean {
    return this.done >= (this.#options.limit ?? Number.POSITIVE_INFINITY)
  }

  /** If the ranges contain no dead letter, counts their records as skipped. */
  async #hasLetter(ranges: readonly LetterRange[]): Promise<boolean> {
    let others = 0
    for (const { partition, from, to } of ranges) {
      const spans = spansWithin(pendingSpans(this.#topic, partition, undefined, to), from, to)
      for await (const records of readSpans(this.#topic, partition, spans, this.#options.signal)) {
        if (records.some(letterOf)) return true
        others += records.length
      }
    }
    this.skipped = others
    return false
  }

  /** Joins the group and processes the partitions that are granted. Returns the remaining ranges. */
  async #runGranted(ranges: readonly LetterRange[]): Promise<LetterRange[]> {
    const { client, place, access } = this.#topic
    const { name: topic, createdMs } = place.config
    await access.groups.link()
    await access.groups.writer()
    const request = { client: client.client, life: access.groups.life, group: REDRIVE_GROUP, topic, createdMs }
    const member = await client.control.joinGroup({
      ...request,
      from: 'start',
      ends: undefined,
      identity: memberIdentity(),
    })
    const membership = { group: REDRIVE_GROUP, topic, member }
    try {
      const shares = await client.control.groupShare(membership)
      if (client.hasOtherWriters) await client.control.refresh(topic)
      const left: LetterRange[] = []
      for (const range of ranges) {
        const share = shares.find(({ partition }) => partition === range.partition)
        if (share === undefined) left.push(range)
        else await this.#runPartition(share, range, (...step) => this.#commit(membership, share, ...step))
      }
      return left
    } finally {
      if (!client.isClosed) await client.control.leaveGroup(membership)
    }
  }

  async #runPartition(cursor: Cursor | undefined, { partition, from, to }: LetterRange, store: Commit): Promise<void> {
    const { client, place } = this.#topic
    const next = highWatermark(client, place.partitions[partition])
    const spans = pendingSpans(this.#topic, partition, cursor, next)
    const matches = letterMatcher(this.#options)
    // The offsets that are still pending are those in `kept`, plus those in `spans` at or after `position`.
    const kept = spansWithin(spans, 0, from)
    let position = from
    let chosen: LogRecord<unknown>[] = []
    let [bytes, skipped] = [0, 0]
    const commit = async (): Promise<void> => {
      const pending = [...kept, ...spansWithin(spans, position, next)]
      for (;;) {
        this.#options.signal?.throwIfAborted()
        if ((cursorOfSpans(pending, next).marks?.open.length ?? 0) > 2 * OPEN_SPANS_MAX) throw this.#tooManyGaps()
        const refused = await store(chosen, pending, next)
        this.done += chosen.length - refused.length
        if (refused.length === 0) break
        chosen = refused
        await this.#origins!.untilRoom(refused, this.#options).catch((error) => this.#rethrowWithCount(error))
      }
      this.skipped += skipped
      chosen = []
      ;[bytes, skipped] = [0, 0]
    }
    const { limit = Number.POSITIVE_INFINITY, signal } = this.#options
    const atOnce = this.#origins === undefined ? DISCARDS_AT_ONCE : LETTERS_AT_ONCE
    for await (const records of readSpans(this.#topic, partition, spansWithin(spans, from, to), signal)) {
      for (const record of records) {
        if (this.#isFull) return
        const letter = letterOf(record)
        position = record.offset + 1
        if (letter === undefined) skipped++
        else if (!matches(record, letter)) addOffset(kept, record.offset)
        else if (this.#origins !== undefined && (await this.#isSuperseded(record, letter))) {
          addOffset(kept, record.offset)
          this.superseded++
        } else {
          // A discarded letter is not read again, so it needs no copy.
          chosen.push(this.#origins === undefined ? record : record.alone())
          if (this.#origins !== undefined) bytes += record.storedBytes
        }
        if (chosen.length >= Math.min(atOnce, limit - this.done) || bytes >= BYTES_AT_ONCE) await commit()
      }
    }
    if (chosen.length + skipped === 0) return
    // The remaining offsets have no record, and must not count as pending.
    position = to
    await commit()
  }

  /** The first letter of a compacted topic causes one search for the keys of all. */
  async #isSuperseded(record: LogRecord<unknown>, letter: DeadLetter): Promise<boolean> {
    const { compacted } = this.#origins!
    await compacted.learn(letter)
    if (compacted.has(letter) && !this.#isWatchingKeys) {
      this.#isWatchingKeys = true
      await compacted.watch(matchingLetters(this.#topic, this.#plan, this.#options), this.#options.signal)
    }
    return compacted.isSuperseded(record, letter)
  }

  /** The `Commit` of a dry run. */
  readonly #check: Commit = async (letters) => {
    const { edited } = this.#options
    if (edited !== undefined && letters.length > 0)
      await this.#origins!.putBackEdited(letters[0], edited, this.#options)
    else {
      await this.#origins?.check(letters)
      await this.#origins?.requireRoom(letters, this.#options)
    }
    return []
  }

  async #commit(
    membership: Membership,
    { partition, generation }: Share,
    letters: readonly LogRecord<unknown>[],
    pending: number[],
    next: number,
  ): Promise<LogRecord<unknown>[]> {
    const { client, place, access } = this.#topic
    const key = {
      group: REDRIVE_GROUP,
      topic: place.config.name,
      createdMs: place.config.createdMs,
      partition,
      generation,
    }
    const requireGrant = async (): Promise<void> => {
      const shares = await client.control.groupShare(membership)
      if (!shares.some((share) => share.partition === partition && share.generation === generation))
        throw consumerFencedError(REDRIVE_GROUP)
    }
    await requireGrant()
    const { edited } = this.#options
    if (edited !== undefined && letters.length > 0) {
      await this.#origins!.putBackEdited(letters[0], edited, this.#options, { ...key, ...cursorOfSpans(pending, next) })
      return []
    }
    const refused = (await this.#origins?.putBack(letters)) ?? []
    // Commit before the wait for room, or an abort would leave letters pending that the buffer has taken. The limit on spans leaves room for these.
    const cursor = cursorOfSpans(withOffsets(pending, refused), next)
    await (await access.groups.writer()).forTopic(place).write([{ ...key, ...cursor }])
    await requireGrant()
    return refused
  }

  #rethrowWithCount(error: unknown): never {
    if (this.done > 0 && isWalrusError(error) && error.code === 'TOPIC_FULL')
      error.message += `; the redrive has stopped after ${this.done} dead letters, and the others are still pending`
    throw error
  }

  #busy(): WalrusError {
    const message = `another call is redriving or discarding the dead letters of ${this.#topic.place.config.name}, and this call stopped after ${this.done}; try again when the other has finished`
    return new WalrusError('GROUP_ACTIVE', message)
  }

  #tooManyGaps(): WalrusError {
    const message = `after ${this.done} dead letters, the pending ones would form more than ${OPEN_SPANS_MAX} separate runs; redrive or discard some of those in between, then try again`
    return new WalrusError('RESOURCE_EXHAUSTED', message)
  }
}

/** The records must lie outside the spans. */
const withOffsets = (spans: number[], records: readonly LogRecord<unknown>[]): number[] =>
  records.length === 0
    ? spans
    : spans.concat(records.flatMap(({ offset }) => [offset, offset + 1])).sort((one, other) => one - other)

function addOffset(spans: number[], offset: number): void {
  if (spans.at(-1) === offset) spans[spans.length - 1]++
  else spans.push(offset, offset + 1)
}
