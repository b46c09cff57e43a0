// Rebuilds an entity's state when it is activated: restores its newest stored state, then applies the events and answers that came after it.

import { WalrusError } from '@walrus-log/core'
import { initialStateOf } from '../../journal/initial-state.js'
import { migrateStored, migrationError, versionOf } from '../../journal/versions.js'
import type { FoundRecord, RecordLookup } from '../../log/read/record-lookup.js'
import { isThenable } from '../../system/kernel/lifecycle.js'
import { type EntityType, encodeValue } from '../entity-type.js'
import { answersForgottenBelow, isDeletion, isForgotten } from './deleted.js'
import type { EntityPartition, StoredRecord } from './entity-log.js'
import { type AnswerHeaders, EntityState, type MessageId, type StateHeaders } from './entity-state.js'
import { type KeyEntry, markSaved } from './entry.js'
import type { IdLimits } from './remembered-answers.js'
import { ReminderSet } from './reminder-set.js'
import { isExpected, type StateIndex, type StateLocation } from './state-index.js'
import { type Position, recordsOf } from './states.js'

const NONE: readonly StoredRecord[] = []
/** Restores a state without the user's code. */
const AS_STORED = {} as EntityType['options']

/** Stores the definition's version, so that older code cannot open the partition. Returns undefined if already stored. Never rejects. */
type ClaimVersion = () => Promise<void> | undefined

/** Only reads the log. Owned by the partition's store. */
export class EntityLoader {
  /** The messages that the replayed events list as `confirmed`. No entity needs to remember them. */
  readonly confirmed = new Set<MessageId>()
  readonly #type: EntityType
  readonly #log: EntityPartition
  readonly #index: StateIndex
  readonly #lookup: RecordLookup<StoredRecord>
  readonly #claimVersion: ClaimVersion

  constructor(
    type: EntityType,
    log: EntityPartition,
    index: StateIndex,
    lookup: RecordLookup<StoredRecord>,
    claimVersion: ClaimVersion,
  ) {
    this.#type = type
    this.#log = log
    this.#index = index
    this.#lookup = lookup
    this.#claimVersion = claimVersion
  }

  /** Sets the entry's `memory`. The entry must not be loading, and must already have taken its records from the backlog. */
  load(entry: KeyEntry): Promise<void> | undefined {
    if (entry.unreadTo !== undefined)
      return this.#whileLoading(
        entry,
        this.#findRecords(entry).then(() => this.#loadState(entry)),
      )
    const loading = this.#loadState(entry)
    return loading && this.#whileLoading(entry, loading)
  }

  #whileLoading(entry: KeyEntry, loading: Promise<void>): Promise<void> {
    entry.loading = loading.finally(() => {
      entry.loading = undefined
    })
    return entry.loading
  }

  /** For a key that the checkpoint lists as `behind`, reads its records from before the checkpoint. These are not in the backlog. */
  async #findRecords(entry: KeyEntry): Promise<void> {
    const find = (what: keyof Position) =>
      recordsOf(this.#log[what], entry.keyBytes, entry.behindFrom![what], entry.unreadTo![what])
    const [events, answers] = await Promise.all([find('events'), find('answers')])
    entry.events = events.concat(entry.events ?? [])
    entry.answers = answers.concat(entry.answers ?? [])
    entry.unreadTo = undefined
  }

  #loadState(entry: KeyEntry): Promise<void> | undefined {
    const location = this.#index.locate(entry.keyBytes)
    const found = location && this.#lookup.get(location.offset)
    if (isThenable(found)) return found.then((fetched) => this.#build(entry, location, fetched))
    return this.#build(entry, location, found)
  }

  #build(
    entry: KeyEntry,
    location: StateLocation | undefined,
    found: FoundRecord<StoredRecord> | undefined,
  ): Promise<void> | undefined {
    const { options, settings } = this.#type
    // Records before a deletion are neither restored nor applied, so deleting works even for an entity that cannot be loaded.
    const deletion = entry.events?.findLast(isDeletion)
    const deletedAt = deletion?.offset ?? -1
    let memory: EntityState
    let at = 0
    if (location === undefined) memory = new EntityState(initialState(this.#type))
    else {
      if (found === undefined || !isExpected(found, entry.keyBytes, location))
        throw stateLost(this.#log.states.name, location.offset)
      const stored = found.record
      try {
        const headers = stored.headers as StateHeaders
        at = headers.at
        memory =
          deletedAt >= at
            ? EntityState.restore(undefined, headers.done, AS_STORED)
            : EntityState.restore(stored.value, headers.done, options, versionOf(headers))
        if (headers.reminders !== undefined) memory.reminders = ReminderSet.restore(headers.reminders)
        if (headers.deleted) Object.assign(memory, { state: initialState(this.#type), isDeleted: true })
        if (headers.deleted && settings.keepDeletedMs !== undefined) memory.expiresMs = headers.due
      } catch (cause) {
        throw unreadable('state', this.#log.states.name, location.offset, 'restore', cause)
      }
    }
    let isChanged = false
    for (const record of entry.events ?? NONE) {
      if (record.offset < at) continue
      isChanged = true
      if (record === deletion)
        memory.forget(initialState(this.#type), this.#type.log.spansProcesses ? record.timestamp : undefined)
      if (record.bytes === null || record.offset < deletedAt) {
        memory.noteEvents(record.headers ?? {}, [], memory.state, record.timestamp)
        continue
      }
      try {
        const version = versionOf(record.headers)
        const event = migrateStored(options, 'event', record.value, version)
        const bytes = version === (options.version ?? 1) ? record.bytes! : encodeValue(event)
        memory.noteEvents(record.headers ?? {}, [bytes], options.apply(memory.state, event), record.timestamp)
      } catch (cause) {
        throw unreadable('event', this.#log.events.name, record.offset, 'apply', cause)
      }
    }
    const answers = entry.answers?.filter((answer) => !isForgotten(answer, deletion && answersForgottenBelow(deletion)))
    for (const { headers, bytes, timestamp } of answers ?? NONE)
      if (noteAnswer(memory, headers as AnswerHeaders, Uint8Array.from(bytes!), settings, timestamp)) isChanged = true
    if (this.confirmed.size > 0 && memory.forgetCalls(this.confirmed)) isChanged = true
    memory.idLimits = settings
    entry.memory = memory
    entry.loadedAt = at
    entry.isChanged = isChanged
    if (!isChanged) markSaved(entry)
    // Claim the version last, so that a rollback stays possible if all migrations fail. Loading itself writes nothing.
    return this.#claimVersion()
  }
}

export function initialState({ options, settings }: EntityType): unknown {
  return initialStateOf(options, settings.args)
}

/** Records a durable answer in an entity's state. Returns whether the state has changed. */
export function noteAnswer(
  memory: EntityState,
  { id, call, method }: AnswerHeaders,
  value: Uint8Array,
  limits: IdLimits,
  timeMs: number,
): boolean {
  const hasForgotten = call !== undefined && memory.noteAnswer(call, value, limits, timeMs)
  return id === undefined ? hasForgotten : memory.noteAnswer(id, value, limits, timeMs, method)
}

function stateLost(name: string, offset: number): WalrusError {
  return new WalrusError(
    'OFFSET_OUT_OF_RANGE',
    `the entity's state is not at offset ${offset} of ${name}; that topic must have no retention, trim or other writer: restore it from a backup`,
    { offset },
  )
}

function unreadable(what: string, name: string, offset: number, by: string, cause: unknown): WalrusError {
  return (
    migrationError(cause, name, offset) ??
    new WalrusError(
      'ACTOR_FAILED',
      `${by} threw for the ${what} at offset ${offset} of ${name}, see the cause; fix ${by}: it must accept every ${what} that was ever stored`,
      { cause, offset },
    )
  )
}
