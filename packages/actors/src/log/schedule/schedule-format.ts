// The records of `SCHEDULE_TOPIC`: see docs/internals/format.md. Each is one msgpack value, an array for an item and a map for an entry.

import { SCHEDULE_TOPIC, WalrusError } from '@walrus-log/core'
import { Packr } from '../../runtime/messages/packr.js'
import {
  type ItemOutcome,
  type Repeat,
  recordPartBytes,
  type ScheduledRecord,
  type ScheduleReply,
  type ScheduleTarget,
} from './protocol.js'

export interface StoredRepeat extends Repeat {
  /** The first occurrence of this schedule. */
  startMs: number
  /** The epoch of its generated id, which every occurrence carries. The log's history merges old epochs. */
  epoch?: number | undefined
}

/** A stored scheduled record. It takes effect only once an entry refers to it. */
export interface StoredItem extends ScheduledRecord {
  /** The target topic's `createdMs`. */
  createdMs: number
  /** The original id, if this is a copy. If null, the id is this record's offset. */
  id: number | null
  /** The application's own id, or null. Undefined if the client was of an earlier release, and so received an id without an epoch. */
  name?: string | null | undefined
  repeat?: StoredRepeat | undefined
}

/** An occurrence of a recurring item: its nominal time, and that of the next one. */
export type Occurrence = [dueMs: number, nextMs: number]

/** Items that are being appended to one partition, with consecutive sequences. */
export interface IntentPart {
  partition: number
  sequence: number
  ids: number[]
  /** The size of each item; see `itemBytes`. */
  bytes: number[]
  /**
   * The `digestOf` each item, which identifies its record even if the item becomes unreadable. Null for a recurring item. Earlier releases
   * omit and ignore this, and an intent with `found` has none.
   */
  digests?: (string | null)[] | undefined
  /** Set if some of the items recur, with null for the others. A recurring item's id is in `ids` once for each occurrence. */
  occurrences?: (Occurrence | null)[] | undefined
}

/** A producer's sequences [from, to). */
export type SequenceRange = [from: number, to: number]

/** A client's last request and its reply. */
export interface ScheduleReceipt extends Omit<ScheduleReply, 'outcomes'> {
  request: number
  /** Set if the reply has outcomes, which are stored separately. */
  hasOutcomes?: true | undefined
  /** When the request was stored. Earlier releases do not record this. */
  dateMs?: number | undefined
}

/** What a request changes. */
export interface RequestEffects {
  /** For each item. Null if the item is only a placeholder, because another record has its id. */
  dueMs: (number | null)[]
  cancels: number[]
  /** The size of the new items, minus that of the cancelled and replaced ones. */
  bytes: number
  /** Set if the request has ids of the application's, or recurring items. */
  jobs?: {
    /** The hash of each item's id, for the items that have one. */
    names: [index: number, high: number, low: number][]
    /** The items that recur, each with the last occurrence of the item that it replaces, or `NEVER_MS`. */
    recurring: [index: number, lastMs: number][]
    replaced: number[]
    outcomes: ItemOutcome[]
  }
}

/** The time of the last occurrence, for a recurring item that has had none. */
export const NEVER_MS = -1

/** An entry that changes the state. The items that it adds or moves are the records directly before it. */
export type ScheduleChange =
  | ({ type: 'request'; target: ScheduleTarget; client: number; request: number; dateMs?: number } & RequestEffects)
  | {
      type: 'intent'
      target: ScheduleTarget
      parts: IntentPart[]
      /**
       * Set if the items were found already appended, which closes the intent at once. `'all'` means that the search is complete in every
       * partition. Earlier releases ignore this field, and get the same result from the `appended` entry that follows.
       */
      found?: 'some' | 'all'
      /** With `found`: the writer's `ScheduleState.lostEnd`, unless that is 0. The parts' partitions have then been checked for that loss. */
      lostEnd?: number
    }
  /** Closes the intent. `counts` has the number of items appended from each part. */
  | { type: 'appended'; target: ScheduleTarget; counts: number[] }
  | { type: 'dropped'; target: ScheduleTarget }
  /** No pending item remains below `cleanedTo`. `bytes` is the amount by which the log shrinks. */
  | { type: 'moved'; items: [target: ScheduleTarget, ids: number[]][]; cleanedTo: number; bytes: number }

/** A checkpoint stores the whole state, as entries from `begin` to `end`. */
export type CheckpointPart =
  | {
      type: 'begin'
      logBytes: number
      cleanedTo: number
      receipts: [client: string, receipt: ScheduleReceipt][]
      /** See `ScheduleState.progress` and `progressSinceMs`. Earlier releases have neither. */
      progress?: [target: ScheduleTarget, reconciledAt: number, sequences: [partition: number, next: number][]][]
      progressSinceMs?: number
      /** See `ScheduleState.outcomes`. Earlier releases omit this. */
      outcomes?: [client: string, outcomes: ItemOutcome[]][]
      /** See `ScheduleState.lostEnd` and `DeliveryProgress.unchecked`. Set only if the log has had a gap. */
      lostEnd?: number
      unchecked?: [target: ScheduleTarget, ranges: [partition: number, ranges: SequenceRange[]][]][]
    }
  | {
      type: 'target'
      target: ScheduleTarget
      sizes: [due: number, offsets: number]
      bytes: number
      intent: IntentPart[]
      /** See `TopicSchedule.retries`. Earlier releases omit this. */
      retries?: [id: number, partition: number][]
      /** Set if the target has ids of the application's, or recurring items. */
      jobs?: { names: number; recurring: number }
    }
  /** `ids` and `numbers` are arrays of 64-bit floats. */
  | { type: 'due' | 'offsets' | 'recurring'; target: ScheduleTarget; ids: Uint8Array; numbers: Uint8Array }
  /** `slots` is an array of 64-bit floats; see `NameIndex`. */
  | { type: 'names'; target: ScheduleTarget; slots: Uint8Array }
  | { type: 'end' }

export type ScheduleEntry = (ScheduleChange | CheckpointPart) & {
  /**
   * The offset that the entry's writer expected. At any other offset the entry is void, because an earlier record was lost or another
   * writer intervened.
   */
  at: number
  /** Where the last complete checkpoint begins. */
  checkpoint: number | null
}

const VERSION = 1
/** The version of entries with `jobs`. An earlier release must refuse them, because it would append a recurring record once and drop it. */
const JOBS_VERSION = 2
const FIXARRAY = 0x90
/** An upper bound on an item's size in the log, excluding its key, headers and value. */
const ITEM_OVERHEAD_BYTES = 64
/** The approximate size of an item's `repeat`. */
const REPEAT_BYTES = 128

const packr = new Packr({ useRecords: false })

/** An item's size, for estimating the log's garbage. */
export const itemBytes = (item: ScheduledRecord & Pick<StoredItem, 'name' | 'repeat'>): number =>
  recordPartBytes(item) + ITEM_OVERHEAD_BYTES + (item.name?.length ?? 0) + (item.repeat ? REPEAT_BYTES : 0)

export function encodeItem({ createdMs, id, partition, key, headers, value, name, repeat }: StoredItem): Uint8Array {
  const fields: unknown[] = [createdMs, id, partition, key, headers, value]
  if (repeat !== undefined) fields.push(name ?? null, repeat)
  else if (name !== undefined) fields.push(name)
  return packr.pack(fields)
}

export const isItem = (bytes: Uint8Array): boolean => (bytes[0] & 0xf0) === FIXARRAY

export function decodeItem(bytes: Uint8Array): StoredItem {
  const [createdMs, id, partition, key, headers, value, name, repeat] = packr.unpack(bytes)
  return { createdMs, id, partition, key, headers, value, name, repeat }
}

const CHECKPOINT_PARTS: ReadonlySet<string> = new Set([
  'begin',
  'target',
  'due',
  'offsets',
  'recurring',
  'names',
  'end',
])

export const isChange = (entry: ScheduleChange | CheckpointPart): entry is ScheduleChange =>
  !CHECKPOINT_PARTS.has(entry.type)

export const encodeEntry = (entry: ScheduleEntry): Uint8Array =>
  packr.pack({ version: 'jobs' in entry ? JOBS_VERSION : VERSION, ...entry })

/** Returns undefined for an item or a void entry. Throws `FORMAT_VERSION`. */
export function decodeEntry(bytes: Uint8Array, offset: number): ScheduleEntry | undefined {
  if (isItem(bytes)) return undefined
  const entry = packr.unpack(bytes)
  if (entry?.version === VERSION || entry?.version === JOBS_VERSION) return entry.at === offset ? entry : undefined
  const message = `${SCHEDULE_TOPIC} has a record at offset ${offset} that this version cannot read; open the log with the version that wrote it`
  throw new WalrusError('FORMAT_VERSION', message, { offset })
}
