// Reads entities from their topics without loading their code or disturbing their shards. For changes, see `stored-changes.ts`.

import { checkName, invalidOption, systemErrorCode, unlessAborted, WalrusError } from '@walrus-log/core'
import { versionOf } from '../../journal/versions.js'
import { partitionOfKey } from '../../log/append/partitioner.js'
import { signalAmong } from '../../log/common/call-options.js'
import { unknownTopicError } from '../../log/common/errors.js'
import { unpack } from '../../log/values/msgpack.js'
import { thisClock } from '../../runtime/due-alarm.js'
import { checkNames } from '../../system/kernel/checks.js'
import type { ContextParts } from '../../system/kernel/context-types.js'
import { ASK_OPTIONS, type AskOptions, askTimeoutOf } from '../../system/kernel/ref.js'
import { keyText } from '../entity-type.js'
import { isDeletedState, isDeletion } from './deleted.js'
import { dueMsIn } from './due-states.js'
import { type EntityPartition, type StoredBatch, type StoredRecord, skipGap } from './entity-log.js'
import type { StateHeaders } from './entity-state.js'
import { EntityTopicPartition } from './entity-topics.js'
import { dueMsOf, isFailing, OVERDUE_MS, pendingOf, type Reminder, ReminderSet } from './reminder-set.js'
import { CHECKPOINT_KEY, checkpointOf, isRedriven } from './states.js'
import type {
  ListedEntity,
  ListedReminders,
  ListRemindersOptions,
  StoredEntities,
  StoredEntity,
  StoredValue,
} from './stored-entity.js'

type Partition = Pick<EntityPartition, 'events' | 'states'>

/** Makes a reminder due, or deletes the entity if there is no `reminder`. */
export interface EntityChange extends AskOptions {
  readonly key: string
  readonly partition: number
  readonly reminder: string | undefined
}

/** Resolves to false if the entity or its reminder no longer exists. */
type Change = (change: EntityChange) => Promise<boolean>

interface Query {
  isWanted(key: string): boolean
  /** With `'reminders'`, states without reminders are skipped, so the other fields of the result are incomplete. */
  detail: 'reminders' | 'counts' | 'values'
  signal: AbortSignal | undefined
}

const REMINDERS_LIMIT = 100
/** The maximum number of read attempts. A read is retried if the events that it needs were trimmed after a newer checkpoint. */
const ATTEMPTS_MAX = 3
/** Limit on read passes. Another, much shorter pass is needed if compaction replaces an unread state with one past the end of the read. */
const PASSES_MAX = 4

/** See `Walrus.storedEntities`. */
export async function openStoredEntities(
  walrus: Pick<ContextParts['walrus'], 'topic' | 'topics'>,
  name: string,
  change: Change,
): Promise<StoredEntities> {
  checkName('topic', name)
  const names = new Set((await walrus.topics()).map((config) => config.name))
  if (!names.has(name)) throw unknownTopicError(name)
  if (!names.has(`${name}.states`))
    throw new WalrusError(
      'INVALID_ARGUMENT',
      `topic ${name} has no entities, because there is no topic ${name}.states; name the topic that is passed to walrus.entities. On a secured cluster, the token needs rights to both topics`,
      { field: 'topic' },
    )
  const [events, states] = await Promise.all([name, `${name}.states`].map((topic) => walrus.topic<unknown>(topic)))
  const partitions = Array.from({ length: events.config.partitions }, (_, partition) => ({
    events: new EntityTopicPartition(events, partition),
    states: new EntityTopicPartition(states, partition),
  }))
  return storedEntitiesOf(name, partitions, change, (what) => {
    events.parts.client.requireWritable(what)
    // Check that the topics belong to an entity type before changing them. Earlier releases set no `owner`, so also look for an inbox.
    if (events.config.owner === 'events' || names.has(`${name}.inbox`)) return
    const message = `topic ${name} has no entities, because there is no topic ${name}.inbox; name the topic that is passed to walrus.entities`
    throw new WalrusError('INVALID_ARGUMENT', message, { field: 'topic' })
  })
}

export function storedEntitiesOf(
  topic: string,
  partitions: readonly Partition[],
  change: Change,
  requireWritable: (what: string) => void,
): StoredEntities {
  const partitionOf = (what: string, key: string): number => {
    if (typeof key !== 'string' || !key.isWellFormed())
      throw invalidOption('key', 'a string without lone surrogates', key, what)
    return partitions.length === 1 ? 0 : partitionOfKey(Buffer.from(key), partitions.length)
  }
  const checkedChange = (
    what: string,
    key: string,
    reminder: string | undefined,
    options: AskOptions,
  ): EntityChange => {
    checkNames(what, options, ASK_OPTIONS)
    const timeoutMs = askTimeoutOf(what, options)
    requireWritable(what)
    return { key, partition: partitionOf(what, key), reminder, timeoutMs, signal: signalAmong(options) }
  }
  return {
    topic,
    async *list(options = {}): AsyncGenerator<ListedEntity, void, undefined> {
      checkNames('list', options, ['prefix', 'signal'])
      const signal = signalAmong(options)
      const { prefix = '' } = options
      if (typeof prefix !== 'string') throw invalidOption('prefix', 'a string', prefix, 'list')
      for (const [partition, log] of partitions.entries()) {
        const found = await readKeys(log, { isWanted: (key) => key.startsWith(prefix), detail: 'counts', signal })
        for (const key of [...found.keys()].sort()) {
          signal?.throwIfAborted()
          const { exists, version, eventCount, reminders } = found.get(key)!
          if (exists) yield { key, partition, version, eventsAfterState: eventCount, reminders: reminders?.size ?? 0 }
        }
      }
    },
    async get(key, options = {}): Promise<StoredEntity | undefined> {
      checkNames('get', options, ['signal'])
      const partition = partitionOf('get', key)
      const found = await readKey(partitions[partition], key, 'values', signalAmong(options))
      if (found === undefined) return undefined
      const { state = null, events = [], reminders } = found
      const isCurrent = state !== null && events.length === 0
      return { key, partition, isCurrent, state, events, reminders: reminders?.list() ?? [] }
    },
    reminders: (options = {}) => listReminders(partitions, options),
    async runReminder(key, name, options = {}): Promise<boolean> {
      if (typeof name !== 'string' || !name.isWellFormed())
        throw invalidOption('name', 'a string without lone surrogates', name, 'runReminder')
      return change(checkedChange('runReminder', key, name, options))
    },
    async delete(key, options = {}): Promise<boolean> {
      const deletion = checkedChange('delete', key, undefined, options)
      // Check for existence here, because a shard cannot tell an unknown key from one in its initial state.
      const found = await readKey(partitions[deletion.partition], key, 'counts', deletion.signal)
      return found !== undefined && change(deletion)
    },
  }
}

async function listReminders(
  partitions: readonly Partition[],
  options: ListRemindersOptions,
): Promise<ListedReminders> {
  checkNames('reminders', options, ['only', 'limit', 'signal'])
  const { only, limit = REMINDERS_LIMIT } = options
  if (only !== undefined && only !== 'failing' && only !== 'overdue')
    throw invalidOption('only', "'failing' or 'overdue'", only, 'reminders')
  if (!Number.isSafeInteger(limit) || limit < 0)
    throw invalidOption('limit', 'an integer of at least 0', limit, 'reminders')
  const signal = signalAmong(options)
  const counts = { pending: 0, failing: 0, overdue: 0 }
  let listed: KeyedReminder[] = []
  for (const log of partitions) {
    // Computed before the read, so that a slow read does not make reminders overdue.
    const overdueMs = thisClock.dateMs() - OVERDUE_MS
    for (const [key, { reminders }] of await readKeys(log, { isWanted: () => true, detail: 'reminders', signal })) {
      for (const reminder of reminders?.values() ?? []) {
        const is = { failing: isFailing(reminder), overdue: dueMsOf(reminder) < overdueMs }
        counts.pending++
        counts.failing += Number(is.failing)
        counts.overdue += Number(is.overdue)
        if (only === undefined || is[only]) listed.push([key, reminder])
      }
      if (listed.length > 2 * limit) listed = listed.sort(byUrgency).slice(0, limit)
    }
  }
  const first = listed.sort(byUrgency).slice(0, limit)
  return { ...counts, reminders: first.map(([key, reminder]) => ({ key, ...pendingOf(reminder) })) }
}

type KeyedReminder = [key: string, reminder: Reminder]

function byUrgency([key, one]: KeyedReminder, [otherKey, other]: KeyedReminder): number {
  const sinceMs = (reminder: Reminder): number => Math.min(reminder[1], dueMsOf(reminder))
  const isBefore = key === otherKey ? one[0] < other[0] : key < otherKey
  return Number(isFailing(other)) - Number(isFailing(one)) || sinceMs(one) - sinceMs(other) || (isBefore ? -1 : 1)
}

/** A summary of one key's records. */
class Found {
  exists = false
  version = 1
  /** The key's stored state includes the events below this offset. */
  at = 0
  eventCount = 0
  state: StoredValue | undefined
  events: StoredValue[] | undefined
  /** The reminder changes. They stay packed, which takes a fraction of the memory. */
  #changes: Uint8Array[] | undefined

  /** Decoded on each access. */
  get reminders(): ReminderSet | undefined {
    if (this.#changes === undefined) return undefined
    const reminders = new ReminderSet()
    for (const packed of this.#changes) reminders.apply(packed)
    return reminders
  }

  note({ headers }: StoredRecord): void {
    this.exists = true
    this.version = versionOf(headers)
    if (headers?.['reminders'] === undefined) return
    this.#changes ??= []
    this.#changes.push(Buffer.from(headers['reminders'] as Uint8Array))
  }
}

/** Returns undefined if nothing is stored for the key. */
export async function readKey(
  log: Partition,
  key: string,
  detail: Query['detail'],
  signal: Query['signal'],
): Promise<Found | undefined> {
  const found = (await readKeys(log, { isWanted: (other) => other === key, detail, signal })).get(key)
  return found?.exists ? found : undefined
}

async function readKeys(log: Partition, query: Query): Promise<Map<string, Found>> {
  for (let attempt = 1; ; attempt++) {
    const found = new Map<string, Found>()
    try {
      // Read the states first, so that the events read afterwards are at least as recent as every state.
      const from = await unlessAborted(query.signal, readStatesOf(log, found, query))
      await unlessAborted(query.signal, readEventsOf(log, from, found, query))
      return found
    } catch (error) {
      if (attempt === ATTEMPTS_MAX || systemErrorCode(error) !== 'OFFSET_OUT_OF_RANGE') throw error
    }
  }
}

/** Reads the states of the wanted keys into `found`. Returns the offset of the first event that those states may not include. */
async function readStatesOf(
  { states }: Partition,
  found: Map<string, Found>,
  { isWanted, detail, signal }: Query,
): Promise<number> {
  let eventsFrom = 0
  for (let pass = 0, from = 0; pass < PASSES_MAX; pass++) {
    const { first, next } = await states.ends()
    if (next <= from) break
    for await (const batch of states.read(Math.max(from, first), undefined, skipGap)) {
      signal?.throwIfAborted()
      const due = detail === 'reminders' ? dueOffsetsOf(batch) : undefined
      for (const record of batch) {
        if (record.key === null) continue
        if (record.key[0] === CHECKPOINT_KEY[0]) {
          const { events, behind } = checkpointOf(record)
          eventsFrom = behind.reduce(
            (lowest, [key, at]) => (isWanted(key) ? Math.min(lowest, at.events) : lowest),
            events,
          )
          continue
        }
        if (due?.has(record.offset) === false) {
          // The state's `at` is not needed, because reapplying reminder changes in order gives the same set.
          if (found.size > 0) found.delete(keyText(record.key))
          continue
        }
        const key = keyText(record.key)
        if (!isWanted(key)) continue
        const entity = new Found()
        found.set(key, entity)
        entity.at = (record.headers as StateHeaders | null)?.at ?? 0
        if (isDeletedState(record)) continue
        entity.note(record)
        if (detail === 'values') entity.state = storedValue(record)
      }
    }
    from = next
  }
  return eventsFrom
}

/** The offsets of the states that may have reminders. */
function dueOffsetsOf(batch: StoredBatch): Set<number> {
  const offsets = new Set<number>()
  batch.visitKeys((bytes, at, length, offset, headersLength) => {
    if (dueMsIn(bytes, at + length, headersLength) !== Number.POSITIVE_INFINITY) offsets.add(offset)
  })
  return offsets
}

async function readEventsOf(
  { events }: Partition,
  from: number,
  found: Map<string, Found>,
  { isWanted, detail, signal }: Query,
): Promise<void> {
  if ((await events.ends()).next <= from) return
  for await (const batch of events.read(from, undefined, skipGap)) {
    signal?.throwIfAborted()
    for (const record of batch) {
      const key = record.key === null ? undefined : keyText(record.key)
      if (key === undefined || !isWanted(key) || isRedriven(record)) continue
      const entity = found.get(key) ?? new Found()
      if (record.offset < entity.at) continue
      if (isDeletion(record)) {
        found.delete(key)
        continue
      }
      found.set(key, entity)
      entity.note(record)
      // A control record, which only changes reminders.
      if (record.bytes === null) continue
      entity.eventCount++
      if (detail !== 'values') continue
      entity.events ??= []
      entity.events.push(storedValue(record))
    }
  }
}

/** Decodes a copy, because the reader reuses its buffer. */
function storedValue({ bytes, headers, offset, timestamp }: StoredRecord): StoredValue {
  return { value: unpack(Uint8Array.from(bytes!)), version: versionOf(headers), offset, timestamp }
}
