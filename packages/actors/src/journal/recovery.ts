import { WalrusError } from '@walrus-log/core'
import { migrationError } from './versions.js'

/** A record of a journal: an event, or a snapshot that includes all earlier events. */
export interface JournalRecord {
  readonly offset: number
  /** The number of earlier records in the journal. Defaults to the offset. */
  readonly sequence?: number
  readonly isSnapshot: boolean
  /** The version of the definition that wrote it. Default: 1. */
  readonly version?: number
  readonly value: unknown
  /** Set if this is no record, but a gap up to this offset, whose loss the operator has accepted. */
  readonly gapTo?: number
}

/** The stored records of a journal. */
export interface JournalRecords {
  readonly name: string
  /** The first offset, and the offset after the last record. */
  readonly first: number
  readonly next: number
  /** The number of records ever appended. In a cluster the offset is higher, because opening the producer consumes an offset each time. */
  readonly sequenceNext?: number
  /** Reads from an offset to the end. A record is valid only until the next batch is read. */
  read(from: number): AsyncIterable<Iterable<JournalRecord>>
  /** See `AcceptedDamage`. */
  mayLackBeginning?(): Promise<boolean>
}

export interface RecoveryRules<State, Event> {
  /** The state before the first event. */
  initial(): State
  /** Rebuilds the state from a snapshot. */
  restore(snapshot: unknown): State
  apply(state: State, event: Event, offset: number): State
  /** Converts a record's value for `restore` or `apply`. If omitted, values are passed unchanged. */
  migrate?(what: 'state' | 'event', value: unknown, version: number): unknown
  /** How many records at the end are searched first for a snapshot. */
  window: number
  /** Called for each range of offsets that the state will lack. `to` is exclusive. */
  onLost?(from: number, to: number): void
}

export interface RecoveredState<State> {
  readonly state: State
  /** The number of events since the newest snapshot. */
  readonly events: number
  /** The offset of the newest snapshot, or -1. */
  readonly snapshot: number
}

/** Restores the newest snapshot, and applies each later event once and in order. Throws if an event is missing, unless its loss was accepted. */
export async function recover<State, Event>(
  journal: JournalRecords,
  rules: RecoveryRules<State, Event>,
): Promise<RecoveredState<State>> {
  const { first, next } = journal
  const snapshot = await newestSnapshot(journal, rules.window)
  if (snapshot < 0 && first > 0) {
    // A repair may have taken the snapshot that covered the trimmed events.
    if (!(await hasGap(journal)) && !(await journal.mayLackBeginning?.())) throw missing(journal, 0)
    rules.onLost?.(0, first)
  }
  let offsetNext = Math.max(snapshot, first)
  if (offsetNext === next) return { state: rules.initial(), events: 0, snapshot }
  let state: State | undefined
  let events = 0
  /** Undefined after a gap. */
  let sequenceNext: number | undefined = 0
  if (snapshot < 0) state = rules.initial()
  for await (const batch of journal.read(offsetNext)) {
    for (const record of batch) {
      const { offset, sequence = offset, gapTo } = record
      if (gapTo !== undefined) {
        rules.onLost?.(offset, gapTo)
        offsetNext = gapTo
        sequenceNext = undefined
        continue
      }
      if (offset !== offsetNext && sequence !== (sequenceNext ?? sequence)) throw missing(journal, offsetNext)
      offsetNext = offset + 1
      sequenceNext = sequence + 1
      if (offset === snapshot) state = restored(journal, record, rules)
      else {
        state = rules.apply(state as State, migratedValue(journal, record, rules) as Event, offset)
        events++
      }
    }
    if (offsetNext >= next) break
  }
  if (offsetNext < next && sequenceNext !== undefined && sequenceNext < (journal.sequenceNext ?? next))
    throw missing(journal, offsetNext)
  return { state: state as State, events, snapshot }
}

/** Returns the offset of the newest snapshot, or -1. Searches backwards from the end, in windows that double in size. */
async function newestSnapshot(journal: JournalRecords, window: number): Promise<number> {
  const { first, next } = journal
  let end = next
  for (let size = window; end > first; size *= 2) {
    const from = Math.max(first, end - size)
    const found = await newestWithin(journal, from, end)
    if (found >= 0) return found
    end = from
  }
  return -1
}

async function newestWithin(journal: JournalRecords, from: number, end: number): Promise<number> {
  let found = -1
  for await (const batch of journal.read(from)) {
    for (const { offset, isSnapshot } of batch) {
      if (offset >= end) return found
      if (isSnapshot) found = offset
    }
  }
  return found
}

async function hasGap(journal: JournalRecords): Promise<boolean> {
  for await (const batch of journal.read(journal.first))
    for (const { gapTo } of batch) if (gapTo !== undefined) return true
  return false
}

function restored<State>(journal: JournalRecords, record: JournalRecord, rules: RecoveryRules<State, never>): State {
  const value = migratedValue(journal, record, rules)
  try {
    return rules.restore(value)
  } catch (cause) {
    throw new WalrusError(
      'ACTOR_FAILED',
      `the snapshot at offset ${record.offset} of journal ${journal.name} cannot be restored, see the cause; fix restore: stored snapshots do not change`,
      { cause, offset: record.offset },
    )
  }
}

function migratedValue(journal: JournalRecords, record: JournalRecord, rules: RecoveryRules<unknown, never>): unknown {
  const { value, isSnapshot, version = 1, offset } = record
  try {
    return rules.migrate === undefined ? value : rules.migrate(isSnapshot ? 'state' : 'event', value, version)
  } catch (error) {
    throw migrationError(error, `journal ${journal.name}`, offset) ?? error
  }
}

function missing({ name, first, next }: JournalRecords, offset: number): WalrusError {
  return new WalrusError(
    'OFFSET_OUT_OF_RANGE',
    `journal ${name} has lost the event at offset ${offset}, and no snapshot covers it (it has ${first} to ${next - 1}); its topic must have no retention or compaction: restore it from a backup`,
    { first, next, offset },
  )
}

/** Wraps `apply` so that its errors include the event's location. */
export function applyAt<State, Event>(
  name: string,
  apply: (state: State, event: Event) => State,
): (state: State, event: Event, offset: number) => State {
  return (state, event, offset) => {
    try {
      return apply(state, event)
    } catch (cause) {
      throw new WalrusError(
        'ACTOR_FAILED',
        `apply threw for the event at offset ${offset} of journal ${name}, see the cause; fix apply: it must accept every event that was ever persisted`,
        { cause, offset },
      )
    }
  }
}
