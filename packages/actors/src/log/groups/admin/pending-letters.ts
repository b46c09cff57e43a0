// Reads the pending dead letters, which the cursors of `REDRIVE_GROUP` track. Like the cursors of `each`, they list the unhandled offset
// spans, so letters can be redriven or discarded in any order.

import { type Cursor, REDRIVE_GROUP, unhandledSpans, unlessAborted, WalrusError } from '@walrus-log/core'
import { currentPartitions } from '../../client/added-partitions.js'
import { FrequentPatterns, ServerPatterns } from '../../common/error-patterns.js'
import { readFirstOffset } from '../../common/shared-partition.js'
import type { LogRecord } from '../../read/batch.js'
import { choosePartitions, highWatermark, readTopic } from '../../read/reader.js'
import { readRetained } from '../../read/retained.js'
import { DEAD_LETTER_HEADER, type DeadLetter } from '../dead-letters.js'
import type { AdministeredTopic } from './administered-topic.js'
import {
  type DeadLetterError,
  type DeadLetterFilter,
  type DeadLetterList,
  type DeadLetterOptions,
  errorPattern,
  type LetterRunOptions,
  letterMatcher,
} from './letter-options.js'

/** Starting a new read is faster than skipping this many records. */
const SEEK_RECORDS_MIN = 4096
const ERRORS_MAX = 1000
/** Each group may count `ERRORS_MAX` patterns, so that one group cannot hide another's errors. This bounds their total. */
const PATTERNS_MAX = 10 * ERRORS_MAX
const LETTERS_BYTES_MAX = 32 * 1024 * 1024

/** The offsets that a call examines in one partition. */
export interface LetterRange {
  partition: number
  from: number
  to: number
}

export interface LetterPlan {
  cursors: Map<number, Cursor>
  ranges: LetterRange[]
  nexts: number[]
}

/** Returns the cursors by partition, and the offset ranges that the filter selects. The ranges exclude letters that arrive later. */
export async function planLetters(
  { client, place }: AdministeredTopic,
  { partition, offset, ends }: DeadLetterFilter,
): Promise<LetterPlan> {
  client.requireAccepting()
  const { name, createdMs } = place.config
  const groups = await client.control.groupCursors(name, createdMs)
  const nexts = currentPartitions(client.memory, place).map((at) => highWatermark(client, at))
  const places = choosePartitions(place, partition)
  if (offset !== undefined && places.length > 1) {
    const message = `topic ${name} has ${places.length} partitions, each with its own offsets; specify the partition too`
    throw new WalrusError('INVALID_ARGUMENT', message, { field: 'partition' })
  }
  const ranges = places.map(({ partition }) => {
    const end = Math.min(nexts[partition], ends === undefined ? Number.POSITIVE_INFINITY : (ends[partition] ?? 0))
    return { partition, from: offset ?? 0, to: Math.min(end, offset === undefined ? end : offset + 1) }
  })
  const cursors = groups.find(({ group }) => group === REDRIVE_GROUP)?.cursors ?? []
  return { cursors: new Map(cursors.map((cursor) => [cursor.partition, cursor])), ranges, nexts }
}

/** Returns the pending offsets below `next`, as flattened `from, to` pairs. */
export function pendingSpans(
  { client, place }: AdministeredTopic,
  partition: number,
  cursor: Cursor | undefined,
  next: number,
): number[] {
  return unhandledSpans(cursor ?? { offset: 0 }, readFirstOffset(client.memory, place.partitions[partition].slot), next)
}

/** Clips the spans to [from, to). */
export function spansWithin(spans: readonly number[], from: number, to: number): number[] {
  const within: number[] = []
  for (let index = 0; index < spans.length; index += 2) {
    const span = [Math.max(spans[index], from), Math.min(spans[index + 1], to)]
    if (span[0] < span[1]) within.push(span[0], span[1])
  }
  return within
}

/** Yields the records in the spans that are still retained, batch by batch. The records are views, valid until the next iteration. */
export async function* readSpans(
  { client, place, access }: AdministeredTopic,
  partition: number,
  spans: readonly number[],
  signal: AbortSignal | undefined,
): AsyncGenerator<LogRecord<unknown>[], void, undefined> {
  const read = (from: number) =>
    readTopic(client, place, access, { partition, from, follow: false, redriven: true, signal })
  for (let span = 0; span < spans.length;) {
    const from = Math.max(spans[span], readFirstOffset(client.memory, place.partitions[partition].slot))
    let isAtEnd = true
    for await (const batch of readRetained(from, read)) {
      const records: LogRecord<unknown>[] = []
      let next = batch.baseOffset
      for (const record of batch) {
        // Skip the spans that end before this record. Their remaining records may have been compacted away or lost.
        while (record.offset >= spans[span + 1]) span += 2
        if (record.offset >= spans[span]) records.push(record)
        next = record.offset + 1
        while (next >= spans[span + 1]) span += 2
      }
      yield records
      isAtEnd = span < spans.length && spans[span] - next < SEEK_RECORDS_MIN
      if (!isAtEnd) break
    }
    if (isAtEnd) return
  }
}

/** Returns undefined if the record is not a dead letter. */
export function letterOf(record: LogRecord<unknown>): DeadLetter | undefined {
  const letter = record.headers?.[DEAD_LETTER_HEADER] as Partial<DeadLetter> | null | undefined
  const { topic, partition, group } = letter ?? {}
  const isLetter = typeof topic === 'string' && typeof group === 'string' && Number.isSafeInteger(partition)
  return isLetter && partition! >= 0 ? (letter as DeadLetter) : undefined
}

/** Yields the letters in the ranges that were pending at the plan, and that the filter selects. Each is valid until the next. */
export async function* matchingLetters(
  topic: AdministeredTopic,
  { cursors, ranges, nexts }: LetterPlan,
  options: LetterRunOptions,
): AsyncGenerator<[LogRecord<unknown>, DeadLetter], void, undefined> {
  const matches = letterMatcher(options)
  for (const { partition, from, to } of ranges) {
    const spans = spansWithin(pendingSpans(topic, partition, cursors.get(partition), nexts[partition]), from, to)
    for await (const records of readSpans(topic, partition, spans, options.signal))
      for (const record of records) {
        const letter = letterOf(record)
        if (letter !== undefined && matches(record, letter)) yield [record, letter]
      }
  }
}

/** See `Topic.deadLetters`. */
export async function listLetters(topic: AdministeredTopic, options: DeadLetterOptions): Promise<DeadLetterList> {
  const { limit = 100, examineMax = Number.POSITIVE_INFINITY, signal } = options
  signal?.throwIfAborted()
  const plan = await unlessAborted(signal, planLetters(topic, options))
  const { cursors, ranges, nexts } = plan
  const spans = nexts.map((next, partition) => pendingSpans(topic, partition, cursors.get(partition), next))
  const list = { count: 0, pending: offsetCount(spans.flat()), isComplete: true }
  const letters: DeadLetterList['letters'] = []
  let counts = new LetterCounts()
  const matches = letterMatcher(options)
  let [examined, bytes] = [0, 0]
  const examine = (record: LogRecord<unknown>): void => {
    list.isComplete = ++examined <= examineMax
    const cause = list.isComplete ? letterOf(record) : undefined
    if (cause === undefined || !matches(record, cause)) return
    counts.add(cause, record.timestamp)
    bytes += record.storedBytes
    if (list.count++ < limit && bytes <= LETTERS_BYTES_MAX) letters.push({ record: record.alone(), cause })
  }
  for (const { partition, from, to } of ranges) {
    if (!list.isComplete) break
    const within = spansWithin(spans[partition], from, to)
    const before = examined
    for await (const records of readSpans(topic, partition, within, signal)) {
      for (const record of records) examine(record)
      if (!list.isComplete) break
    }
    // Some offsets have no record, such as those of compacted records, and the one that opening a `producerId` uses in a cluster.
    if (list.isComplete) list.pending -= offsetCount(within) - (examined - before)
  }
  const { frequent } = counts.omitted
  if (frequent.size > 0 && list.isComplete) {
    counts = new LetterCounts(frequent)
    for await (const [{ timestamp }, cause] of matchingLetters(topic, plan, options)) counts.add(cause, timestamp)
  }
  return { ...list, errors: counts.errors, groups: counts.groups, letters, ends: nexts }
}

export const offsetCount = (spans: readonly number[]): number =>
  spans.reduce((sum, offset, index) => sum + (index % 2 === 0 ? -offset : offset), 0)

type GroupCount = DeadLetterList['groups'][number]

const mostFrequentFirst = (one: { count: number }, other: { count: number }): number => other.count - one.count

/** Counts letters by group and by error. A pattern is counted from its first letter on or not at all, so every count is exact. */
class LetterCounts {
  /** The errors for which there was no room. */
  readonly omitted = new FrequentPatterns()
  readonly #admitted: ReadonlySet<string>
  readonly #groups = new Map<string, GroupCount & { errors: Map<string, DeadLetterError>; servers: ServerPatterns }>()
  #patterns = 0

  /** `admitted` are the errors that an earlier count has omitted, although they are frequent. */
  constructor(admitted: ReadonlySet<string> = new Set()) {
    this.#admitted = admitted
  }

  add({ topic, group, error }: DeadLetter, timeMs: number): void {
    const groupKey = JSON.stringify([topic, group])
    const own = this.#groups.getOrInsertComputed(groupKey, () => ({
      topic,
      group,
      count: 0,
      errors: new Map(),
      servers: new ServerPatterns(),
    }))
    const { errors, servers } = own
    own.count++
    const example = String(error)
    const pattern = servers.listed(errorPattern(example))
    const isKnown = errors.has(pattern)
    const hasRoom = errors.size < ERRORS_MAX && this.#patterns < PATTERNS_MAX
    if (!isKnown && !hasRoom && !this.#admitted.has(groupKey + pattern)) return this.omitted.add(groupKey + pattern, 1)
    addError(errors, { pattern, example, topic, group, count: 1, firstAt: timeMs, lastAt: timeMs })
    if (isKnown) return
    this.#patterns++
    for (const each of servers.add(pattern)) {
      addError(errors, { ...errors.get(each)!, pattern: servers.listed(each) })
      errors.delete(each)
    }
  }

  get errors(): DeadLetterError[] {
    return [...this.#groups.values().flatMap(({ errors }) => errors.values())]
      .sort((one, other) => mostFrequentFirst(one, other) || one.firstAt - other.firstAt)
      .slice(0, ERRORS_MAX)
  }

  get groups(): GroupCount[] {
    return Array.from(this.#groups.values(), ({ topic, group, count }) => ({ topic, group, count })).sort(
      mostFrequentFirst,
    )
  }
}

function addError(errors: Map<string, DeadLetterError>, part: DeadLetterError): void {
  const known = errors.get(part.pattern)
  if (known === undefined) return void errors.set(part.pattern, part)
  if (part.lastAt >= known.lastAt) known.example = part.example
  known.count += part.count
  known.firstAt = Math.min(known.firstAt, part.firstAt)
  known.lastAt = Math.max(known.lastAt, part.lastAt)
}
