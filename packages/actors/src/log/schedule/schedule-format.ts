// The records of `SCHEDULE_TOPIC`: see docs/internals/format.md. Each is one msgpack value, an array for an item and a map for an entry.

import {
  BATCH_HEADER_BYTES,
  batchBaseOffset,
  batchKeptCount,
  batchLength,
  batchRecordCount,
  batchRecordOffset,
  batchRecordsEnd,
  emptyRecordParts,
  Region,
  readRecord,
  SCHEDULE_TOPIC,
  WalrusError,
} from '@walrus-log/core'
import { Packr } from '../../runtime/messages/packr.js'
import { recordPartBytes, type ScheduledRecord, type ScheduleReply, type ScheduleTarget } from '../shared/schedule.js'

/** A scheduled record as it is stored. It counts only once an entry names it. */
export interface StoredItem extends ScheduledRecord {
  /** Its target's. */
  createdMs: number
  /** Of a copy. null: the id is this record's offset. */
  id: number | null
}

/** Items that are being appended to one partition, with consecutive sequences. */
export interface IntentPart {
  partition: number
  sequence: number
  ids: number[]
  /** Of each item: see `itemBytes`. */
  bytes: number[]
}

/** A client's last request, with its answer. */
export interface Receipt extends ScheduleReply {
  request: number
  /** When it was stored. Earlier releases do not note it. */
  dateMs?: number | undefined
}

/** What changes the state. Items that an entry adds or moves are the records just before it. */
export type Change =
  | {
      type: 'request'
      target: ScheduleTarget
      client: number
      request: number
      dateMs?: number
      dueMs: number[]
      cancels: number[]
      /** Those of the new items, less those of the cancelled ones. */
      bytes: number
    }
  | {
      type: 'intent'
      target: ScheduleTarget
      parts: IntentPart[]
      /**
       * The items were found in the target, so the intent ends at once. `all`: no partition has further ones. Earlier releases ignore
       * this, and get the same result from the `appended` that follows.
       */
      found?: 'some' | 'all'
    }
  /** Ends the intent. `counts`: how many items of each part were appended. */
  | { type: 'appended'; target: ScheduleTarget; counts: number[] }
  | { type: 'dropped'; target: ScheduleTarget }
  /** No pending item is below `cleanedTo` any more. `bytes`: by how much that shortens the log. */
  | { type: 'moved'; items: [target: ScheduleTarget, ids: number[]][]; cleanedTo: number; bytes: number }

/** A checkpoint is the whole state, from a `begin` to an `end`. */
export type CheckpointPart =
  | {
      type: 'begin'
      logBytes: number
      cleanedTo: number
      receipts: [client: string, receipt: Receipt][]
      /** See `ScheduleState.progress` and `progressSinceMs`. Earlier releases have neither. */
      progress?: [target: ScheduleTarget, reconciledAt: number, sequences: [partition: number, next: number][]][]
      progressSinceMs?: number
    }
  | {
      type: 'target'
      target: ScheduleTarget
      sizes: [due: number, offsets: number]
      bytes: number
      intent: IntentPart[]
      /** See `Pending.retries`. Earlier releases have none. */
      retries?: [id: number, partition: number][]
    }
  /** Both are arrays of 64-bit floats. */
  | { type: 'due' | 'offsets'; target: ScheduleTarget; ids: Uint8Array; numbers: Uint8Array }
  | { type: 'end' }

export type Entry = (Change | CheckpointPart) & {
  /** The offset that its writer expected. At any other, a record before it was lost or another writer came between, and it is void. */
  at: number
  /** Where the last complete checkpoint begins. */
  checkpoint: number | null
}

const VERSION = 1
const FIXARRAY = 0x90
/** More than an item needs in the log beside its parts. */
const ITEM_OVERHEAD_BYTES = 64

const packr = new Packr({ useRecords: false })

/** What an item counts for when the log's garbage is estimated. */
export const itemBytes = (record: ScheduledRecord): number => recordPartBytes(record) + ITEM_OVERHEAD_BYTES

export const encodeItem = (record: ScheduledRecord, createdMs: number, id: number | null): Uint8Array =>
  packr.pack([createdMs, id, record.partition, record.key, record.headers, record.value])

export const isItem = (bytes: Uint8Array): boolean => (bytes[0] & 0xf0) === FIXARRAY

export function decodeItem(bytes: Uint8Array): StoredItem {
  const [createdMs, id, partition, key, headers, value] = packr.unpack(bytes)
  return { createdMs, id, partition, key, headers, value }
}

const CHECKPOINT_PARTS: ReadonlySet<string> = new Set(['begin', 'target', 'due', 'offsets', 'end'])

export const isChange = (entry: Change | CheckpointPart): entry is Change => !CHECKPOINT_PARTS.has(entry.type)

export const encodeEntry = (entry: Entry): Uint8Array => packr.pack({ version: VERSION, ...entry })

/** Undefined for an item, and for an entry that is void. Throws `FORMAT_VERSION`. */
export function decodeEntry(bytes: Uint8Array, offset: number): Entry | undefined {
  if (isItem(bytes)) return undefined
  const entry = packr.unpack(bytes)
  if (entry?.version === VERSION) return entry.at === offset ? entry : undefined
  const message = `${SCHEDULE_TOPIC} has a record at offset ${offset} that this version cannot read; open the log with the version that wrote it`
  throw new WalrusError('FORMAT_VERSION', message, { offset })
}

/** Shows the values from offset `from` to below `end`, as views of `batches`. Returns the offset to go on from. */
export function visitValues(
  batches: Uint8Array,
  from: number,
  end: number,
  visit: (value: Uint8Array, offset: number) => void,
): number {
  const { buffer, byteOffset } = batches.byteOffset % 8 === 0 ? batches : new Uint8Array(batches)
  const region = new Region(buffer, byteOffset, batches.length)
  const parts = emptyRecordParts()
  let next = from
  for (let at = 0; at < batches.length; at += batchLength(region, at)) {
    const recordsEnd = batchRecordsEnd(region, at)
    const count = batchKeptCount(region, at)
    parts.next = at + BATCH_HEADER_BYTES
    for (let index = 0; index < count && readRecord(region, parts.next, recordsEnd, parts); index++) {
      const offset = batchRecordOffset(region, at, index)
      if (offset >= from && offset < end && parts.valueLength > 0)
        visit(region.u8.subarray(parts.valueAt, parts.valueAt + parts.valueLength), offset)
    }
    next = batchBaseOffset(region, at) + batchRecordCount(region, at)
  }
  if (next > from) return Math.min(next, end)
  const message = `${SCHEDULE_TOPIC} cannot be read at offset ${from}; run 'walrus verify', or restore a backup`
  throw new WalrusError('SEGMENT_CORRUPT', message, { offset: from })
}
