import { pushAll } from '@walrus-log/core'
import { requireKnownVersion, type Versioned } from '../../journal/versions.js'
import { NO_DAMAGE } from '../../log/read/accepted-damage.js'
import { type KeyVisitor, REDRIVEN_HEADER } from '../../log/read/batch.js'
import { thisClock } from '../../runtime/due-alarm.js'
import { type EntityType, encodeValue, keyText, warn } from '../entity-type.js'
import {
  type EntityPartition,
  type LogPartition,
  type LostOffsets,
  lostRecordsError,
  type StoredRecord,
  skipGap,
} from './entity-log.js'
import type { EntityState, StateHeaders } from './entity-state.js'
import { SKEW_MS_MAX } from './reminder-set.js'
import { StateIndex } from './state-index.js'
import type { TurnWriter } from './turn-writer.js'

type Topics = Omit<EntityPartition, 'inbox'>

/** An offset in each of the two topics from which states are built. */
export interface Position {
  events: number
  answers: number
}

/** Where replay starts: the states include everything before it. It is stored in the states topic, so it is never ahead of the states. */
export interface StatesCheckpoint extends Position {
  /** Keys that this checkpoint does not cover, because their states could not be written. Each has the position from which to replay it. */
  behind: [key: string, from: Position][]
  /** The newest version of the definition that may have written to the partition. Undefined for version 1. */
  version?: number | undefined
  /** Set if the partition may contain reminders or deletions. */
  hasControl?: true
  /** Set while a shard is watching for a crash. */
  marks?: CrashMarks
  /** The gaps in the states whose keys have been rebuilt, or will be by the replay from this checkpoint. */
  gaps?: LostOffsets[]
}

/** See `crash-guard.ts`. The numbers identify messages. */
export interface CrashMarks {
  running: number[]
  /** The message that is running in isolation, if there is one. */
  alone?: number | undefined
  /** The number of crashes in which each suspect was involved. */
  crashes: [token: number, count: number][]
}

/** Renames `behind` to `left` if there is a version, a reminder or a deletion, so that earlier releases fail instead of misreading them. */
export function encodeCheckpoint({ behind, version, ...rest }: StatesCheckpoint): Uint8Array {
  if (version !== undefined) return encodeValue({ ...rest, version, left: behind })
  return encodeValue(rest.hasControl ? { ...rest, left: behind } : { ...rest, behind })
}

export function checkpointOf({ value }: StoredRecord): StatesCheckpoint {
  const { left, ...checkpoint } = value as StatesCheckpoint & { left?: StatesCheckpoint['behind'] }
  return { ...checkpoint, behind: left ?? checkpoint.behind }
}

/** This byte never occurs in UTF-8, so no entity has this key. */
export const CHECKPOINT_KEY = Uint8Array.of(0xff)

/** Indexes each key's newest state, and finds the newest checkpoint. The caller must be the partition's exclusive writer. */
export async function readStates(
  log: Topics,
  writer: TurnWriter,
  { first: eventsFirst, next: eventsEnd }: { first: number; next: number },
  answers: { first: number; next: number },
  random: () => number,
  options: Versioned,
): Promise<{ index: StateIndex; checkpoint: StatesCheckpoint; deleted: Set<string> }> {
  const { states } = log
  const index = new StateIndex(writer, random)
  let found: StatesCheckpoint = { events: 0, answers: 0, behind: [] }
  let isAhead = false
  let checkpointAt = -1
  const { first: statesFirst } = await states.ends()
  const gaps: LostOffsets[] = statesFirst > 0 ? [[0, statesFirst]] : []
  const futureMs = Date.now() + SKEW_MS_MAX
  const visit: KeyVisitor = (bytes, at, length, offset, headersLength, hasValue) => {
    if (length > 0 && bytes[at] === CHECKPOINT_KEY[0]) checkpointAt = offset
    else index.noteRead(bytes, at, length, offset, headersLength, hasValue)
  }
  for await (const batch of states.read(statesFirst, undefined, (gap) => gaps.push(gap))) {
    const earlierAt = checkpointAt
    const last = batch.visitKeys(visit)
    index.endBatch(last !== undefined && last.timestamp > futureMs)
    if (checkpointAt > earlierAt) found = checkpointOf([...batch].find(({ offset }) => offset === checkpointAt)!)
    // `at` increases within a batch, so checking the last record is enough.
    if (last !== undefined && atOf(last) > eventsEnd) isAhead = true
  }
  index.endReading()
  requireKnownVersion(options, found.version ?? 1, states.name)
  const damage = (await states.acceptedDamage?.()) ?? NO_DAMAGE
  const newGaps = gaps.filter(([from, to]) => !found.gaps?.some((known) => known[0] <= from && to <= known[1]))
  if (newGaps[0]?.[0] < statesFirst && !damage.mayLackBeginning) throw lostRecordsError(states.name, newGaps[0])
  const hasLostStates = newGaps.length > 0 || damage.shortenedAt > checkpointAt
  if (hasLostStates) {
    // Any key may have lost its newest state. Each skips the replayed events that its remaining state includes.
    found = { ...found, events: eventsFirst, answers: answers.first, behind: [], gaps }
    warn(
      `${states.name} ${newGaps.length > 0 ? lostText(newGaps) : 'may have lost records to damage'}`,
      eventsFirst === 0
        ? 'the states are rebuilt from the events'
        : `the events below offset ${eventsFirst} are trimmed, so an entity whose state was lost continues without those; restore a backup if you need them`,
    )
  }
  const eventsFrom = await replayStart(log, 'events', found, eventsFirst)
  await replayStart(log, 'answers', found, answers.first)
  const within = (position: Position): Position => ({
    events: Math.max(eventsFrom, Math.min(position.events, eventsEnd)),
    answers: Math.max(answers.first, Math.min(position.answers, answers.next)),
  })
  const checkpoint: StatesCheckpoint = {
    ...found,
    ...within(found),
    behind: found.behind.map(([key, from]) => [key, within(from)]),
  }
  const deleted = isAhead ? await rewriteStatesAhead(states, writer, index, eventsEnd) : new Set<string>()
  if (isAhead || hasLostStates || checkpoint.answers < found.answers)
    await writer.appendAndWait({
      key: CHECKPOINT_KEY,
      headers: { at: eventsEnd },
      values: [encodeCheckpoint(checkpoint)],
    })
  return { index, checkpoint, deleted }
}

/** Returns the lowest offset from which to replay: `first` if the operator has accepted the loss of records before it, or else 0. */
async function replayStart(log: Topics, what: keyof Position, found: StatesCheckpoint, first: number): Promise<number> {
  const needed = found.behind.reduce((lowest, [, from]) => Math.min(lowest, from[what]), found[what])
  if (needed >= first || !(await log[what].acceptedDamage?.())?.mayLackBeginning) return 0
  warnOfGap(log, what, [needed, first])
  return first
}

const EFFECT_OF_GAP = {
  events:
    'entities continue without those events, unless their stored states include them; restore a backup if you need them',
  answers: 'a message that is sent again with the id of such an answer may run again',
}

export function warnOfGap(log: Topics, what: keyof Position, gap: LostOffsets): void {
  warn(`${log[what].name} ${lostText([gap])}`, EFFECT_OF_GAP[what])
}

const lostText = (gaps: LostOffsets[]): string =>
  `has lost offsets ${gaps.map(([from, to]) => `${from} to ${to - 1}`).join(', ')}`

/**
 * A state may include events that the log has lost: after a power failure with `'os'` durability, or in a backup (copied topic by topic).
 * New events would reuse those offsets and be mistaken for old ones, so this rewrites such states with the current end offset.
 * Returns the keys whose tombstones are ahead of the log. The log may have lost their deletions but kept their earlier events.
 */
async function rewriteStatesAhead(
  states: LogPartition,
  writer: TurnWriter,
  index: StateIndex,
  eventsEnd: number,
): Promise<Set<string>> {
  const deleted = new Set<string>()
  for await (const batch of states.read((await states.ends()).first, undefined, skipGap)) {
    for (const record of batch.copy()) {
      const { key, offset } = record
      if (key === null) continue
      const isAhead = atOf(record) > eventsEnd
      if (isAhead && record.bytes === null) deleted.add(keyText(key))
      else if (deleted.size > 0) deleted.delete(keyText(key))
      if (!isAhead || index.locate(key)?.offset !== offset) continue
      writer.append({ key, headers: { ...record.headers, at: eventsEnd }, values: [record.bytes!] }, (outcome) => {
        if (typeof outcome === 'number') index.noteWritten(key, outcome, record.headers?.['due'] as number | undefined)
      })
    }
  }
  return deleted
}

/**
 * Builds a state record, or a tombstone for a deleted key with nothing to remember. `plain` holds the headers that every state has.
 * Rethrows errors from `EntityState.store`.
 */
export function stateRecord(
  memory: EntityState,
  options: EntityType['options'],
  keyBytes: number,
  plain: StateHeaders,
): { headers: StateHeaders; value: Uint8Array | null } {
  const nextMs = memory.reminders?.next()?.dueMs
  // Make a key with failing reminders due at once, so that opening the partition loads the key and counts them.
  const due = memory.reminders?.failing ? Math.min(nextMs!, thisClock.dateMs()) : nextMs
  const reminders = due === undefined ? undefined : memory.reminders!.pack()
  const { value, done } = memory.store(options, keyBytes + (reminders?.length ?? 0), Date.now())
  const headers = done === undefined ? plain : { ...plain, done }
  if (due !== undefined) return { headers: { due, ...headers, reminders: reminders! }, value }
  if (!memory.isDeleted) return { headers, value }
  if (done === undefined) return { headers, value: null }
  const { expiresMs } = memory
  return { headers: { ...(expiresMs !== undefined && { due: expiresMs }), ...headers, deleted: true }, value }
}

/** Returns copies of one key's records between two offsets. */
export async function recordsOf(
  partition: LogPartition,
  key: Uint8Array,
  from: number,
  to: number,
): Promise<StoredRecord[]> {
  const isOwn = (record: StoredRecord): boolean =>
    record.offset < to && record.key !== null && Buffer.compare(record.key, key) === 0 && !isRedriven(record)
  const found: StoredRecord[] = []
  for await (const batch of partition.read(from, undefined, skipGap)) {
    const records = [...batch]
    if (records.some(isOwn)) pushAll(found, [...batch.copy()].filter(isOwn))
    if (records.some(({ offset }) => offset >= to)) break
  }
  return found
}

/** Whether this is a copy of an event that was redriven from a consumer's dead letters. The entity has already applied the original. */
export function isRedriven({ headers }: StoredRecord): boolean {
  return headers?.[REDRIVEN_HEADER] !== undefined
}

function atOf({ headers }: StoredRecord): number {
  return (headers as StateHeaders | null)?.at ?? 0
}
