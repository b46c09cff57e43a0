import type { CallOptions } from '../../log/shared/options.js'
import type { AskOptions } from '../../system/kernel/ref.js'
import type { PendingReminder } from './reminder-set.js'

/** The entities of one type, as the log has them. Each call reads the log, and sees everything that was answered before it. */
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
   * Makes a reminder due now, and resolves when that is durable, which may be before its handler has run. False: there is no such
   * reminder. For a periodic reminder this run takes the place of its next call, and later calls keep their times. A reminder that is due
   * or running already is left as it is. Rejects as `delete` does, and with `ACTOR_FAILED` if the entity's state cannot be loaded.
   */
  runReminder(key: string, name: string, options?: AskOptions): Promise<boolean>
  /**
   * As `Entities.delete`, without the entity's code. False: `get` finds no such entity, and nothing was changed. Rejects like an ask, with
   * `READ_ONLY`, and in a cluster with `ACTOR_STOPPED` if no process runs the entity type, or `UNKNOWN_MESSAGE` if an earlier release does.
   */
  delete(key: string, options?: AskOptions): Promise<boolean>
}

/** Options of `StoredEntities.reminders`. */
export interface ListRemindersOptions extends CallOptions {
  /** Lists only these. The counts are not affected. */
  only?: 'failing' | 'overdue' | undefined
  /** The most reminders to list. Default: 100. */
  limit?: number | undefined
}

/** The reminders of an entity type. */
export interface ListedReminders {
  /** How many there are in all. */
  pending: number
  /** How many have failed in their last try. */
  failing: number
  /** How many have their next try more than a minute in the past, by the caller's clock. */
  overdue: number
  /** The failing ones first, and then by the time at which they first fell due or will. */
  reminders: ListedReminder[]
}

/** A reminder in the list of an entity type. */
export interface ListedReminder extends PendingReminder {
  /** The key of its entity. */
  key: string
}

/** Options of `StoredEntities.list`. */
export interface ListEntitiesOptions extends CallOptions {
  /** Lists only the keys that begin with it. */
  prefix?: string | undefined
}

/** An entity in the list of `StoredEntities`. */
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
  /** Its offset in the topic of the states or of the events. */
  offset: number
  /** When it was written, in milliseconds since 1970. */
  timestamp: number
}

/** An entity as the log has it. Its present state is `state` with `events` applied, which only its code can do. */
export interface StoredEntity {
  /** The entity's key. */
  key: string
  /** The partition of that key. */
  partition: number
  /** Whether `state` is its present state. False if events follow it, or none has been stored yet. */
  isCurrent: boolean
  /** The newest stored state. Null: there is none, and the events start from `initial`. */
  state: StoredValue | null
  /** The events that `state` does not include, oldest first. */
  events: StoredValue[]
  /** In the order in which they are due. */
  reminders: PendingReminder[]
}
