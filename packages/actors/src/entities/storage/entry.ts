import type { StoredRecord } from './entity-log.js'
import type { EntityState } from './entity-state.js'
import type { Position } from './states.js'

/** One key, while more is known of it than its stored state, or an entity holds it. */
export class Entry {
  readonly key: string
  readonly keyBytes: Uint8Array
  /** Undefined until it is loaded. */
  memory: EntityState | undefined
  loading: Promise<void> | undefined
  /** What it has taken from the backlog, until a state has that. */
  events: StoredRecord[] | undefined
  answers: StoredRecord[] | undefined
  /** Where no state could be written for a checkpoint: its stored state lacks what came from here on. */
  behindFrom: Position | undefined
  /** Its records from `behindFrom` up to here are still to be looked for. */
  unreadTo: Position | undefined
  /** Whether `memory` has something that no state has, written or on its way. */
  isChanged = false
  /** States on their way. */
  saves = 0
  /** Commands whose events are on their way. */
  appends = 0
  /** Reminders and deletions that work with it. It is not dropped meanwhile. */
  pins = 0
  /** The names of its reminders that are being changed or handled. */
  busyReminders: { has(name: string): boolean } | undefined
  /** The shard's entity, from `entryOf` until `letGo`. */
  holder: object | undefined

  constructor(key: string) {
    this.key = key
    this.keyBytes = Buffer.from(key)
  }
}

export function isUnsaved({ isChanged, events, answers, behindFrom }: Entry): boolean {
  return isChanged || events !== undefined || answers !== undefined || behindFrom !== undefined
}

export function markSaved(entry: Entry): void {
  entry.isChanged = false
  entry.events = undefined
  entry.answers = undefined
  entry.behindFrom = undefined
}
