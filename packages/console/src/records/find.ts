// Finds one key everywhere: in the records of all topics, among dead letters and scheduled records, and as an entity or a job.

import type { PendingReminder, StoredEntity, Topic, TopicInfo, Walrus } from '@walrus-log/actors'
import { checkOptions, REDRIVE_GROUP, shown, unhandledSpans, WalrusError } from '@walrus-log/core'
import type { Decode } from '../decode-types.js'
import * as z from '../schema.js'
import { decoderFor, showDecoded } from './decode.js'
import { showJob } from './jobs.js'
import { callbackOption, searchTopic, signalOption } from './search.js'
import {
  lengthWithin,
  PREVIEW_LENGTH,
  type Shown,
  type ShownJob,
  type ShownRecord,
  scheduleText,
  showStored,
  showValue,
} from './shown.js'

/** Options of `findKey`. */
export type FindOptions = {
  /** The maximum number of records per topic. The newest are returned. Default: 100. */
  limit?: number | undefined
  /** Values are truncated to this many characters. Default: 400. */
  lengthMax?: number | undefined
  /** Decodes the values of `'bytes'` topics. Default: they are shown as stored. */
  decode?: Decode | undefined
  /** Called with the result so far as the search progresses. */
  onProgress?: ((found: FoundKey) => void) | undefined
  /** Cancels the search, which then resolves to its partial result. */
  signal?: AbortSignal | undefined
}

/** One entry in a key's timeline, past or future. */
export type Sighting = {
  /** The time, in milliseconds since 1970. */
  at: number
  /** The topic in which it was found. */
  topic: string
} & (RecordSighting | LetterSighting | ReminderSighting | ScheduledSighting | JobSighting)

/** A record or an event in a timeline. */
export interface RecordSighting {
  /** `'event'` for a record in an entity type's event topic, and otherwise `'record'`. */
  kind: 'record' | 'event'
  /** The record. */
  record: ShownRecord
  /** The groups whose cursors have not passed the record. If a group consumes with `each`, it may have handled the record nonetheless. */
  waitingFor: string[]
}

/** A dead letter in a timeline. */
export interface LetterSighting {
  /** A record that a group has failed to handle. */
  kind: 'dead letter'
  /** The dead letter. Its `deadLetter` property has the error. */
  record: ShownRecord
  /** False once the dead letter has been redriven or discarded. */
  isPending: boolean
}

/** A reminder in a timeline. */
export interface ReminderSighting {
  /** A reminder. Its time in the timeline is that of its next attempt. */
  kind: 'reminder'
  /** The reminder. */
  reminder: ShownReminder
}

/** A scheduled record in a timeline. */
export interface ScheduledSighting {
  /** A scheduled record. Its time in the timeline is its due time. */
  kind: 'scheduled'
  /** The id to pass to `topic.cancelScheduled`. */
  id: string
  /** Its schedule in words, if it recurs. */
  schedule?: string | undefined
  /** Set while the recurring record is paused. Its time is then in the far future. */
  isPaused?: true | undefined
  /** The record's value. */
  value: Shown | null
}

/** A job in a timeline. */
export interface JobSighting {
  /** The job of a queue whose id is the key. Its time in the timeline is when it was added. */
  kind: 'job'
  /** The job. */
  job: ShownJob
}

/** A reminder as plain data. */
export type ShownReminder = Omit<PendingReminder, 'args'> & {
  /** The handler's arguments. */
  args: Shown
}

/** A state or an event as plain data. */
export interface ShownVersion {
  /** The offset in the states topic or the events topic. */
  offset: number
  /** When it was written, in milliseconds since 1970. */
  timestamp: number
  /** The version of the definition that wrote it. */
  version: number
  /** The state or the event. */
  value: Shown
}

/** A `StoredEntity` as plain data. */
export interface ShownEntity {
  /** The topic of the entity type. */
  topic: string
  /** The entity's key. */
  key: string
  /** The key's partition. */
  partition: number
  /** The newest stored state, if there is one. */
  state: ShownVersion | null
  /** How many events follow that state. */
  eventsAfterState: number
  /** The last 100 of those events. */
  events: ShownVersion[]
  /** The pending reminders, earliest first. */
  reminders: ShownReminder[]
}

/** Everything that the log contains for one key. */
export interface FoundKey {
  /** The key. */
  key: string
  /** The key's records, dead letters, reminders, scheduled records and jobs, in time order. */
  timeline: Sighting[]
  /** The entities that have this key. */
  entities: ShownEntity[]
  /** How many topics there are to search. */
  topics: number
  /** How many topics were searched completely. */
  topicsSearched: number
  /** How many records were searched. */
  recordsSearched: number
  /** How many older records were found, but omitted because of `limit`. */
  omitted: number
  /** The topics that could not be searched completely, and why. */
  failures: SearchFailure[]
  /** How the search ended. Every topic was searched only if this is `'complete'`. */
  end: 'running' | 'complete' | 'cancelled' | 'failed'
}

/** A topic that `findKey` could not search completely. */
export interface SearchFailure {
  /** The topic's name. */
  topic: string
  /** The error's message. */
  error: string
}

const findOptions = z.strictObject({
  limit: z.int().min(1).default(100),
  lengthMax: z.int().min(2).default(PREVIEW_LENGTH),
  decode: callbackOption<Decode>(),
  onProgress: callbackOption<(found: FoundKey) => void>(),
  signal: signalOption,
})

const EVENTS_MAX = 100

/** Whether this is one of an entity type's three auxiliary topics, which are not shown separately. */
export const isOwnPart = ({ owner }: TopicInfo): boolean =>
  owner === 'states' || owner === 'answers' || owner === 'inbox'

export function findKey(walrus: Walrus, key: string, options: FindOptions = {}): Promise<FoundKey> {
  return findKeyWithin(walrus, key, options, Number.POSITIVE_INFINITY)
}

/** Keeps the result to about `totalMax` characters, by cutting values and lowering the limit of later topics. */
export async function findKeyWithin(
  walrus: Walrus,
  key: string,
  options: FindOptions,
  totalMax: number,
): Promise<FoundKey> {
  if (typeof key !== 'string' || !key.isWellFormed())
    throw new WalrusError('INVALID_ARGUMENT', `the key must be text; got ${shown(key)}`, { field: 'key' })
  const { decode, onProgress, signal, ...given } = checkOptions(findOptions, options)
  const configs = (await walrus.topics()).filter((config) => !isOwnPart(config))
  const found: FoundKey = {
    ...{ key, timeline: [], entities: [], topics: configs.length, topicsSearched: 0, recordsSearched: 0 },
    ...{ omitted: 0, failures: [], end: 'running' },
  }
  const inOrder = (): FoundKey => ({
    ...found,
    timeline: found.timeline.toSorted((one, other) => one.at - other.at),
  })
  onProgress?.(inOrder())
  for (const { name, owner } of configs) {
    if (signal?.aborted) break
    const left = totalMax === Number.POSITIVE_INFINITY ? totalMax : totalMax - lengthOf(found)
    const limit = Math.min(given.limit, Math.max(Math.floor(left / PREVIEW_LENGTH), 1))
    const lengthMax = lengthWithin(left, given.lengthMax)
    try {
      const topic = await walrus.topic<unknown>(name, { create: false, signal })
      if (owner === 'queue') {
        // A queue's records are not searched, because most of them no longer say anything about its jobs.
        await addJob(found, walrus, name, { lengthMax, decode, signal })
        await addScheduled(found, topic, { limit, lengthMax, decode, signal })
        found.topicsSearched++
        onProgress?.(inOrder())
        continue
      }
      const before = found.recordsSearched
      const progressed = ({ searched }: { searched: number }): void => {
        found.recordsSearched = before + searched
        onProgress?.(inOrder())
      }
      const result = await searchTopic(walrus, topic, {
        key,
        limit,
        lengthMax: lengthWithin(left / limit, lengthMax),
        decode,
        newest: true,
        signal,
        onProgress: progressed,
      })
      found.omitted += result.matches - result.records.length
      found.timeline = found.timeline.concat(await sightingsOf(topic, key, result.records))
      found.recordsSearched = before + result.searched
      if (result.end === 'failed') throw new Error(result.error)
      if (owner === 'events') await addEntity(found, walrus, name, lengthMax, signal)
      else if (owner == null) await addScheduled(found, topic, { limit, lengthMax, decode, signal })
      if (result.end === 'complete') found.topicsSearched++
    } catch (error) {
      if (!signal?.aborted) found.failures.push({ topic: name, error: (error as Error).message })
    }
    onProgress?.(inOrder())
  }
  found.end = found.topicsSearched === found.topics ? 'complete' : signal?.aborted ? 'cancelled' : 'failed'
  return inOrder()
}

const lengthOf = ({ timeline, entities }: FoundKey): number =>
  [...timeline, ...entities].reduce((sum, part) => sum + jsonLengthOf(part), 0)

/** Roughly, and without building the text. */
const jsonLengthOf = (part: unknown): number =>
  typeof part === 'object' && part !== null
    ? Object.values(part).reduce((sum: number, member) => sum + jsonLengthOf(member), 0)
    : String(part).length

async function sightingsOf(topic: Topic<unknown>, key: string, records: readonly ShownRecord[]): Promise<Sighting[]> {
  if (records.length === 0) return []
  const groups = (await topic.stats()).groups.filter(({ group }) => group !== REDRIVE_GROUP)
  // Only the cursors' marks say which records after a cursor were handled out of order.
  const hasMarks = groups.some(({ deliveries }) => deliveries !== undefined)
  const marked = hasMarks
    ? await topic.parts.client.control.groupCursors(topic.name, topic.parts.place.config.createdMs)
    : []
  const isOpen = (group: string, { partition, offset }: ShownRecord): boolean => {
    const cursor = marked.find((each) => each.group === group)?.cursors.find((each) => each.partition === partition)
    return cursor === undefined || unhandledSpans(cursor, offset, offset + 1).length > 0
  }
  const sightings: Sighting[] = []
  for (const record of records) {
    const { partition, offset, timestamp: at, redriven, deadLetter } = record
    if (deadLetter !== undefined) {
      const { count } = await topic.deadLetters({ key, partition, offset, limit: 0 })
      sightings.push({ at, topic: topic.name, kind: 'dead letter', record, isPending: count > 0 })
      continue
    }
    const waitingFor = groups
      .filter(({ group }) => redriven === undefined || redriven.group === group)
      .filter(({ partitions }) => partitions.some((each) => each.partition === partition && each.cursor <= offset))
      .map(({ group }) => group)
      .filter((group) => isOpen(group, record))
    sightings.push({
      at,
      topic: topic.name,
      kind: topic.config.owner === 'events' ? 'event' : 'record',
      record,
      waitingFor,
    })
  }
  return sightings
}

async function addEntity(
  found: FoundKey,
  walrus: Walrus,
  topic: string,
  lengthMax: number,
  signal?: AbortSignal,
): Promise<void> {
  const stored = await (await walrus.storedEntities(topic)).get(found.key, { signal })
  if (stored === undefined) return
  const entity = showEntity(topic, stored, lengthMax)
  found.entities.push(entity)
  for (const reminder of entity.reminders) found.timeline.push({ at: reminder.at, topic, kind: 'reminder', reminder })
}

async function addJob(
  found: FoundKey,
  walrus: Walrus,
  topic: string,
  { lengthMax, decode, signal }: FindOptions,
): Promise<void> {
  const queue = await walrus.queue(topic, { mustExist: true, signal })
  const stored = await queue.admin.stored(found.key, { signal })
  if (stored === undefined) return
  const job = await showJob(queue, stored, decode, lengthMax)
  found.timeline.push({ at: job.addedAt, topic, kind: 'job', job })
}

async function addScheduled(
  found: FoundKey,
  topic: Topic<unknown>,
  { limit, lengthMax, decode, signal }: FindOptions,
): Promise<void> {
  const { records } = await topic.scheduled({ key: found.key, limit, signal })
  const decoder = decoderFor(decode, topic)
  const values = await Promise.all(
    records.map((record) => showDecoded(decoder, record, showStored(record, topic.config.codec, lengthMax), lengthMax)),
  )
  for (const [index, record] of records.entries()) {
    const value = values[index]
    const { id, dueAt: at, isPaused } = record
    found.timeline.push({
      at,
      topic: topic.name,
      kind: 'scheduled',
      id,
      schedule: scheduleText(record),
      value,
      ...(isPaused && { isPaused }),
    })
  }
}

export const showReminder = <Reminder extends PendingReminder>(
  reminder: Reminder,
  lengthMax?: number,
): Omit<Reminder, 'args'> & { args: Shown } => ({ ...reminder, args: showValue(reminder.args, lengthMax) })

export function showEntity(topic: string, entity: StoredEntity, lengthMax: number): ShownEntity {
  const { key, partition, state, events, reminders } = entity
  const eventLengthMax = Math.max(Math.floor(lengthMax / EVENTS_MAX), PREVIEW_LENGTH)
  return {
    topic,
    key,
    partition,
    state: state && { ...state, value: showValue(state.value, lengthMax) },
    eventsAfterState: events.length,
    events: events.slice(-EVENTS_MAX).map((event) => ({ ...event, value: showValue(event.value, eventLengthMax) })),
    reminders: reminders.map((reminder) => showReminder(reminder, eventLengthMax)),
  }
}
