import type { StoredRecord } from './entity-log.js'
import type { EntityState } from './entity-state.js'
import type { Position } from './states.js'

/** The in-memory record of one key. It exists while the key has unsaved data, or while an entity holds it. */
export class KeyEntry {
  readonly key: string
  readonly keyBytes: Uint8Array
  /** Undefined until it is loaded. */
  memory: EntityState | undefined
  loading: Promise<void> | undefined
  /** Records taken from the backlog. Kept until a stored state includes them. */
  events: StoredRecord[] | undefined
  answers: StoredRecord[] | undefined
  /** Set if a checkpoint could not write this key's state. The stored state lacks the records from this position on. */
  behindFrom: Position | undefined
  /** If set, the key's records between `behindFrom` and this position have not been read yet. */
  unreadTo: Position | undefined
  /** The `at` of the state that was loaded. It is ahead of the replay while lost states are rebuilt. */
  loadedAt = 0
  /** Whether `memory` has changes that no stored or in-flight state includes. */
  isChanged = false
  /** The number of state records in flight. */
  saves = 0
  /** The number of commands whose events are in flight. */
  appends = 0
  /** The number of reminder checks and deletions that are using this entry. A pinned entry is not dropped. */
  pins = 0
  /** The names of its reminders that are being changed or handled. */
  busyReminders: { has(name: string): boolean } | undefined
  /** The entity that is using this entry. It is set after `entryOf`, and cleared by `release`. */
  holder: object | undefined
  /** The messages that the key's next event overtakes, by number. Usually there is at most one, which needs no set. */
  eventless: number | Set<number> | undefined

  constructor(key: string) {
    this.key = key
    this.keyBytes = Buffer.from(key)
  }

  /** Call when a message begins or is refused. A subscription's records need no number, because their offsets order them. */
  addEventless({ call, source }: { call: number | undefined; source: string | undefined }): void {
    if (call === undefined || source !== undefined) return
    const { eventless = call } = this
    if (typeof eventless === 'object') eventless.add(call)
    else this.eventless = eventless === call ? call : new Set([eventless, call])
  }

  isEventless(call: number): boolean {
    return typeof this.eventless === 'object' ? this.eventless.has(call) : this.eventless === call
  }

  /** Call when a message appends an event, and when its answer is durable. */
  deleteEventless(call: number | undefined): void {
    const { eventless } = this
    const wasLast = typeof eventless === 'object' ? eventless.delete(call!) && eventless.size === 0 : eventless === call
    if (wasLast) this.eventless = undefined
  }
}

export function isUnsaved({ isChanged, events, answers, behindFrom }: KeyEntry): boolean {
  return isChanged || events !== undefined || answers !== undefined || behindFrom !== undefined
}

export function markSaved(entry: KeyEntry): void {
  entry.isChanged = false
  entry.events = undefined
  entry.answers = undefined
  entry.behindFrom = undefined
}
