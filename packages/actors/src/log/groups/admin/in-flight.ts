// Lists and repairs the records that a group's consumers have in flight. See core/cursor/member-questions.ts.

import {
  checkOptions,
  type GroupAnswer,
  type GroupCursors,
  IN_FLIGHT_LIMIT_MAX,
  type InFlightAttempt,
  oldestFirst,
  PROBED_OFFSET,
  type Question,
  unlessAborted,
  WalrusError,
} from '@walrus-log/core'
import * as z from '../../../runtime/schema.js'
import { abortSignal, type CallOptions } from '../../common/call-options.js'
import { withKeyText } from '../../common/listed-records.js'
import { choosePartitions, highWatermark } from '../../read/reader.js'
import { keyOfListed } from '../each/in-flight.js'
import type { AdministeredTopic } from './administered-topic.js'
import { readChangeable, readGroup } from './group-admin.js'
import type { GroupMember } from './group-admin-options.js'
import { readSpans } from './pending-letters.js'

/** A record in the result of `topic.inFlight`. */
export interface InFlightRecord extends InFlightAttempt {
  /** The consumer that has the record. Null if its partition has none, or if that consumer has not answered. */
  member: GroupMember | null
  /** `key` as UTF-8 text, or null if the record has no key. Invalid bytes become U+FFFD. */
  readonly keyText: string | null
}

/** Options of `topic.inFlight`. */
export type InFlightOptions = CallOptions & {
  /** The maximum number of records, up to 1,000. Default: 100. */
  limit?: number | undefined
}

/** Names the record of `topic.retryNow` and `topic.failNow`. An `InFlightRecord` will do. */
export interface RecordPlace {
  /** The record's partition. */
  partition: number
  /** The record's offset. */
  offset: number
}

const inFlightOptions = z.later(() =>
  z.optionsOf<InFlightOptions>()({
    limit: z._default(z.whole(1, IN_FLIGHT_LIMIT_MAX), 100),
    signal: z.optional(abortSignal()),
  }),
)
const recordPlace = z.later(() => z.optionsOf<RecordPlace>()({ partition: z.whole(0), offset: z.whole(0) }))

function ask(
  { client }: AdministeredTopic,
  { group, topic, createdMs }: GroupCursors,
  question: Question,
): Promise<GroupAnswer> {
  return client.control.askMembers({ group, topic, createdMs, question })
}

/** See `Topic.inFlight`. */
export async function inFlight(
  topic: AdministeredTopic,
  group: string,
  options: InFlightOptions,
): Promise<InFlightRecord[]> {
  const { limit, signal } = checkOptions(inFlightOptions(), options)
  signal?.throwIfAborted()
  const known = await unlessAborted(signal, readGroup(topic, group))
  const { records, partitions } = await unlessAborted(signal, ask(topic, known, { kind: 'list', limit }))
  const answered = new Set(partitions)
  const cursors = known.cursors.filter(({ partition }) => !answered.has(partition))
  const stored = await unlessAborted(signal, storedRetries(topic, cursors, limit, signal))
  return [...records, ...stored].sort(oldestFirst).slice(0, limit).map(withKeyText)
}

/** Of the retrying records that the cursors name, at least the oldest `limit`. Reads them all, since timestamps need not follow offsets. */
async function storedRetries(
  topic: AdministeredTopic,
  cursors: GroupCursors['cursors'],
  limit: number,
  signal: AbortSignal | undefined,
): Promise<Omit<InFlightRecord, 'keyText'>[]> {
  const { client, place } = topic
  const found: Omit<InFlightRecord, 'keyText'>[] = []
  for (const { partition, marks } of cursors) {
    if (marks === undefined || partition >= place.partitions.length) continue
    const { retries } = marks
    const end = highWatermark(client, place.partitions[partition])
    const spans = retries.flatMap((offset, at) => (at % 3 === 0 && offset < end ? [offset, offset + 1] : []))
    let at = 0
    for await (const records of readSpans(topic, partition, spans, signal)) {
      for (const record of records) {
        const { offset, timestamp } = record
        while (retries[at] < offset) at += 3
        const state = {
          state: 'retrying',
          attempt: retries[at + 1],
          startedAt: null,
          dueAt: retries[at + 2] || Date.now(),
        } as const
        found.push({ partition, offset, timestamp, key: keyOfListed(record), ...state, error: null, member: null })
      }
      if (found.length > 2 * limit) found.sort(oldestFirst).splice(limit)
    }
  }
  return found
}

/** See `Topic.retryNow`, `Topic.failNow` and `Topic.planFailNow`. */
export async function repair(
  topic: AdministeredTopic,
  kind: 'retry' | 'fail',
  group: string,
  record: RecordPlace,
  signal: AbortSignal | undefined,
  isDryRun = false,
): Promise<boolean> {
  const place = checkOptions(recordPlace(), { partition: record?.partition, offset: record?.offset })
  topic.client.requireWritable(`${kind}Now()`)
  const known = await unlessAborted(signal, readChangeable(topic, group))
  choosePartitions(topic.place, place.partition)
  const question = { kind, ...place, ...(isDryRun && { offset: PROBED_OFFSET }) }
  const { repair, silent } = await unlessAborted(signal, ask(topic, known, question))
  const name = `offset ${place.offset} of partition ${place.partition} of ${known.topic}`
  if (silent.length > 0) {
    const [{ pid = 'unknown', host = 'an unknown host' }] = silent
    const doubt = isDryRun ? '' : ', and may still do what was asked'
    const message = `process ${pid} on ${host} has not answered about ${name}${doubt}; if describeGroup shows that it is blocked, restart that process; otherwise call inFlight again`
    throw new WalrusError('UNKNOWN_OUTCOME', message)
  }
  if (repair === 'unknown' && !isDryRun) {
    const message = `the repair of ${name} was interrupted, and may or may not have taken effect; call inFlight, and repeat it if the record is still listed`
    throw new WalrusError('UNKNOWN_OUTCOME', message)
  }
  if (repair !== 'unable') return repair === 'done'
  const message = `${name} cannot become a dead letter, because its consumer has no topic for them; pass deadLetters to its handler`
  throw new WalrusError('INVALID_ARGUMENT', message, { field: 'deadLetters' })
}
