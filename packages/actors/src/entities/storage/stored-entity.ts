import type { CallOptions } from '../../log/common/call-options.js'
import type { AskOptions } from '../../system/kernel/ref.js'
import type { PendingReminder } from './reminder-set.js'

/** The stored entities of one type. Each call reads the log, and sees the effects of all messages that were answered before it. */
export interface StoredEntities {
  /** The topic that stores their events. */
  readonly topic: string
  /** Yields the entities partition by partition, and sorted by key within each. Deleted keys are left out. */
  list(options?: ListEntitiesOptions): AsyncIterable<ListedEntity>
  /** Resolves to undefined if nothing is stored for the key. Reads all states of the key's partition. */
  get(key: string, options?: CallOptions): Promise<StoredEntity | undefined>
  /** Counts the reminders of all entities, and lists some. Reads all states, and decodes only the headers of those with reminders. */
  reminders(options?: ListRemindersOptions): Promise<ListedReminders>
  /**
   * Makes a reminder due now, and resolves when that is durable, which may be before its handler has run. Resolves to false if there is no
   * such reminder. With a plain `everyMs`, this run replaces the next call; with `cron` or `missed: 'each'`, it is an extra one. Later
   * calls keep their times. A reminder that is already
   * due or running is unchanged. Rejects as `delete` does, and with `ACTOR_FAILED` if the entity's state cannot be loaded.
   */
  runReminder(key: string, name: string, options?: AskOptions): Promise<boolean>
  /**
   * Like `Entities.delete`, but does not need the entity's code. Resolves to false, and changes nothing, if `get` finds no such entity.
   * Rejects like an ask, or with `READ_ONLY`. In a cluster it rejects with `ACTOR_STOPPED` if no process runs the entity type.
   */
  delete(key: string, options?: AskOptions): Promise<boolean>
}

/** Options of `StoredEntities.reminders`. */
export interface ListRemindersOptions extends CallOptions {
  /** Lists only failing or only overdue reminders. The counts are not affected. Default: all reminders. */
  only?: 'failing' | 'overdue' | undefined
  /** The maximum number of reminders to list. Default: 100. */
  limit?: number | undefined
}

/** The reminders of an entity type. */
export interface ListedReminders {
  /** The total number of reminders. */
  pending: number
  /** The number of reminders whose last attempt failed. */
  failing: number
  /** The number of reminders whose next attempt is more than a minute in the past, by the caller's clock. */
  overdue: number
  /** Failing reminders first, then sorted by original due time. */
  reminders: ListedReminder[]
}

/** A reminder listed by `StoredEntities.reminders`. */
export interface ListedReminder extends PendingReminder {
  /** The key of its entity. */
  key: string
}

/** Options of `StoredEntities.list`. */
export interface ListEntitiesOptions extends CallOptions {
  /** Lists only the keys that start with this prefix. Default: all keys. */
  prefix?: string | undefined
}

/** An entity listed by `StoredEntities.list`. */
export interface ListedEntity {
  /** The entity's key. */
  key: string
  /** The partition of that key. */
  partition: number
  /** The version of the definition that wrote its newest record. */
  version: number
  /** How many events follow its stored state. */
  eventsAfterState: number
  /** How many reminders are pending. */
  reminders: number
}

/** A state or an event as it is stored: neither `migrate` nor `restore` has been applied. */
export interface StoredValue {
  /** The state or the event. */
  value: unknown
  /** The version of the definition that wrote it. */
  version: number
  /** Its offset in the states topic or the events topic. */
  offset: number
  /** When it was written, in milliseconds since 1970. */
  timestamp: number
}

/** An entity as stored in the log. Its current state is `state` with `events` applied, which only its own code can compute. */
export interface StoredEntity {
  /** The entity's key. */
  key: string
  /** The partition of that key. */
  partition: number
  /** Whether `state` is its current state. False if events follow it, or if no state has been stored yet. */
  isCurrent: boolean
  /** The newest stored state. Null if there is none, in which case the events start from `initial`. */
  state: StoredValue | null
  /** The events that `state` does not include, oldest first. */
  events: StoredValue[]
  /** Its pending reminders, sorted by due time. */
  reminders: PendingReminder[]
}
