// Transcodes stored batches to Kafka's format, uncompressed. Consecutive batches become one, so that many small native batches cost
// one header and one checksum. Hidden records are left out, as if they had been compacted away.

import {
  align8,
  BATCH_HEADER_BYTES,
  batchBaseOffset,
  batchEpoch,
  batchKeptCount,
  batchLength,
  batchRecordCount,
  batchRecordOffset,
  batchRecordsEnd,
  batchTimestampFirst,
  emptyRecordParts,
  isBatchThinned,
  RECORD_HEADER_BYTES,
  RECORD_HEADERS_LENGTH_AT,
  RECORD_KEY_LENGTH_AT,
  RECORD_TIMESTAMP_DELTA_AT,
  RECORD_VALUE_LENGTH_AT,
  type Region,
  readRecord,
} from '@walrus-log/core'
import type { BackendPartition, StoredBatches } from '../backend.js'
import { crc32c } from './crc32c.js'
import * as kafka from './kafka-batch.js'
import { putVarint, varintBytes } from './kafka-batch.js'
import { head, NIL, readHead } from './msgpack.js'
import { malformedRecords } from './refusal.js'
import { convertHeaders, plainHeadersBytes } from './stored-headers.js'
import { workspace } from './workspace.js'

export interface Selection {
  readonly topic: string
  /** Only records in `[offset, end)` are included. */
  readonly offset: number
  readonly end: number
  readonly bytesMax: number
  /** Whether to include the first record even if it exceeds `bytesMax`. */
  readonly takesOne: boolean
  /** The highest epoch to put in a batch. A client that saw a higher one would reject our metadata until the metadata caught up. */
  readonly leaderEpoch: number
}

export interface KafkaBatches {
  /** A newly allocated buffer. Empty if no record was included. */
  readonly bytes: Buffer
  /** The first offset that was neither included nor hidden. */
  readonly next: number
  /** The offset after the last included record, if there is one. */
  readonly takenEnd: number
  /** Whether a record did not fit. */
  readonly isFull: boolean
}

/** Input is copied through a window of this size at the start of the workspace, which stays in the CPU cache. */
const WINDOW_BYTES = 64 * 1024
const OUTPUT_AT = WINDOW_BYTES + 8
/** Longer fields bypass the window, because the cost of a view is negligible compared with the copy. */
const WINDOWED_BYTES_MAX = WINDOW_BYTES / 4
const NO_BATCH = -1

type Epochs = Pick<BackendPartition, 'epochOfBatch'>

export function toKafka(stored: StoredBatches, selection: Selection, epochs: Epochs): KafkaBatches {
  try {
    return new BatchWriter(stored, selection, epochs).write()
  } finally {
    workspace.release()
  }
}

class BatchWriter {
  readonly #stored: StoredBatches
  readonly #region: Region
  readonly #selection: Selection
  readonly #epochs: Epochs
  readonly #record = emptyRecordParts()
  /** The range of the region that the window holds. */
  #windowFrom = 0
  #windowTo = 0
  /** The end of the output in the workspace. */
  #to = OUTPUT_AT
  /** The stored epoch of the last input batch. */
  #storedEpoch = -1

  // The current output batch.
  #batchAt = NO_BATCH
  #count = 0
  #epoch = 0
  #baseOffset = 0
  #lastOffsetDelta = 0
  #baseTimestamp = 0
  #timestampDeltaMax = 0

  constructor(stored: StoredBatches, selection: Selection, epochs: Epochs) {
    this.#epochs = epochs
    this.#stored = stored
    this.#region = stored.region
    this.#selection = selection
  }

  write(): KafkaBatches {
    const { region, from, to } = this.#stored
    const { offset, end } = this.#selection
    let stop: number | undefined
    for (let at = from; at < to && stop === undefined; at += batchLength(region, at)) stop = this.#addBatch(at)
    this.#closeBatch()
    const bytes = Buffer.allocUnsafe(this.#to - OUTPUT_AT)
    bytes.set(workspace.bytes.subarray(OUTPUT_AT, this.#to))
    const next = Math.max(offset, Math.min(stop ?? this.#stored.next, end))
    return {
      bytes,
      next,
      takenEnd: this.#baseOffset + this.#lastOffsetDelta + 1,
      isFull: stop !== undefined && stop < end,
    }
  }

  /** Adds a stored batch's records to the output. If it stops early, returns the offset of the first record that was not added. */
  #addBatch(batchAt: number): number | undefined {
    const region = this.#region
    const record = this.#record
    const { offset: first, end, leaderEpoch } = this.#selection
    const baseOffset = batchBaseOffset(region, batchAt)
    const lastOffset = baseOffset + batchRecordCount(region, batchAt) - 1
    if (lastOffset < first) return undefined
    const stored = batchEpoch(region, batchAt)
    if (stored !== this.#storedEpoch) {
      // A filler batch from compaction may span several epochs. Its header contains the last of those epochs.
      const epoch = Math.min(this.#epochs.epochOfBatch(stored, lastOffset), leaderEpoch)
      if (epoch !== this.#epoch) this.#closeBatch()
      this.#epoch = epoch
      this.#storedEpoch = stored
    }
    const count = batchKeptCount(region, batchAt)
    const isThinned = isBatchThinned(region, batchAt)
    const recordsEnd = batchRecordsEnd(region, batchAt)
    const timestampFirst = batchTimestampFirst(region, batchAt)
    for (let index = 0, at = batchAt + BATCH_HEADER_BYTES; index < count; index++, at = record.next) {
      if (!readRecord(region, at, recordsEnd, record)) throw malformedRecords(baseOffset)
      const offset = isThinned ? batchRecordOffset(region, batchAt, index) : baseOffset + index
      if (offset < first) continue
      if (offset >= end || !this.#addRecord(offset, timestampFirst + record.timestampDeltaMs)) return offset
      if (isThinned || record.headersLength > 0) continue
      index += this.#addRun(Math.min(count - index, end - offset) - 1, recordsEnd, timestampFirst)
    }
    return undefined
  }

  /**
   * The fast path: adds up to `countMax` further records at consecutive offsets. It stops at a record that has headers, is malformed, or
   * needs another window, batch or buffer, and leaves that record to `#addRecord`. Returns the number added.
   */
  #addRun(countMax: number, recordsEnd: number, timestampFirst: number): number {
    const { i32 } = this.#region
    const { bytes, capacity } = workspace
    const windowFrom = this.#windowFrom
    const inputEnd = Math.min(recordsEnd, this.#windowTo)
    const outputEnd = Math.min(OUTPUT_AT + this.#selection.bytesMax, capacity)
    const timestampShift = timestampFirst - this.#baseTimestamp
    const offsetDeltaMax = Math.min(this.#lastOffsetDelta + countMax, 2 ** 31 - 1)
    let offsetDelta = this.#lastOffsetDelta
    let at = this.#record.next
    let to = this.#to
    while (offsetDelta < offsetDeltaMax && at + RECORD_HEADER_BYTES <= inputEnd) {
      const keyLength = i32[(at + RECORD_KEY_LENGTH_AT) >> 2]
      const valueLength = i32[(at + RECORD_VALUE_LENGTH_AT) >> 2]
      if (i32[(at + RECORD_HEADERS_LENGTH_AT) >> 2] !== -1 || keyLength < -1 || valueLength < -1) break
      const keyAt = at + RECORD_HEADER_BYTES
      const valueAt = keyAt + Math.max(keyLength, 0)
      const valueEnd = valueAt + Math.max(valueLength, 0)
      const timestampSum = timestampShift + i32[(at + RECORD_TIMESTAMP_DELTA_AT) >> 2]
      if (valueEnd > inputEnd || Math.abs(timestampSum) >= 2 ** 31) break
      const timestampDelta = timestampSum | 0
      const length = recordLength(timestampDelta, offsetDelta + 1, keyLength, valueLength, 1)
      if (to + varintBytes(length) + length > outputEnd) break

      to = putVarint(bytes, to, length)
      bytes[to++] = 0
      to = putVarint(bytes, putVarint(bytes, to, timestampDelta), ++offsetDelta)
      to = putVarint(bytes, to, keyLength)
      if (keyLength > 0) to = workspace.copy(keyAt - windowFrom, to, keyLength)
      to = putVarint(bytes, to, valueLength)
      if (valueLength > 0) to = workspace.copy(valueAt - windowFrom, to, valueLength)
      bytes[to++] = 0
      if (timestampDelta > this.#timestampDeltaMax) this.#timestampDeltaMax = timestampDelta
      at += align8(valueEnd - at)
    }
    const count = offsetDelta - this.#lastOffsetDelta
    this.#record.next = at
    this.#to = to
    this.#count += count
    this.#lastOffsetDelta = offsetDelta
    return count
  }

  /** False if the record does not fit. */
  #addRecord(offset: number, timestamp: number): boolean {
    const { keyAt, keyLength, headersAt, headersLength, valueAt, valueLength } = this.#record
    let headersBytes = headersLength <= 0 ? 1 : plainHeadersBytes(this.#region.u8, headersAt, valueAt)
    let converted: Uint8Array | undefined
    if (headersBytes < 0) {
      converted = convertHeaders(this.#region, this.#record, this.#selection.topic)
      if (converted === undefined) return true
      headersBytes = converted.length
    }

    // Start a new batch if either delta would not fit in 32 bits.
    if (offset - this.#baseOffset >= 2 ** 31 || Math.abs(timestamp - this.#baseTimestamp) >= 2 ** 31) this.#closeBatch()
    const isFirst = this.#batchAt === NO_BATCH
    const offsetDelta = isFirst ? 0 : (offset - this.#baseOffset) | 0
    const timestampDelta = isFirst ? 0 : (timestamp - this.#baseTimestamp) | 0
    const length = recordLength(timestampDelta, offsetDelta, keyLength, valueLength, headersBytes)
    const end = this.#to + (isFirst ? kafka.HEADER_BYTES : 0) + varintBytes(length) + length
    const { bytesMax, takesOne } = this.#selection
    if (end - OUTPUT_AT > bytesMax && !(takesOne && this.#to === OUTPUT_AT)) return false
    workspace.reserve(end, this.#to)
    if (isFirst) this.#openBatch(offset, timestamp)

    const { bytes } = workspace
    let to = putVarint(bytes, this.#to, length)
    bytes[to++] = 0
    to = putVarint(bytes, putVarint(bytes, to, timestampDelta), offsetDelta)
    to = this.#putField(this.#putField(to, keyAt, keyLength), valueAt, valueLength)
    if (headersLength <= 0) bytes[to] = 0
    else if (converted === undefined) this.#putPlainHeaders(to, headersAt)
    else bytes.set(converted, to)

    this.#to = end
    this.#count++
    this.#lastOffsetDelta = offsetDelta
    if (timestampDelta > this.#timestampDeltaMax) this.#timestampDeltaMax = timestampDelta
    return true
  }

  #putPlainHeaders(target: number, from: number): void {
    const { u8 } = this.#region
    let at = readHead(u8, from)
    let to = putVarint(workspace.bytes, target, head.length)
    for (let left = 2 * head.length; left > 0; left--) {
      const isNull = u8[at] === NIL
      at = readHead(u8, at)
      to = this.#putField(to, at, isNull ? -1 : head.length)
      at += head.length
    }
  }

  /** Writes a length prefix and that many bytes from the region. Returns the end position. */
  #putField(target: number, from: number, length: number): number {
    const to = putVarint(workspace.bytes, target, length)
    if (length <= 0) return to
    if (length > WINDOWED_BYTES_MAX) return workspace.put(to, this.#region.view(from, length))
    if (from < this.#windowFrom || from + length > this.#windowTo) this.#moveWindow(from)
    return workspace.copy(from - this.#windowFrom, to, length)
  }

  #moveWindow(from: number): void {
    // Start the window at the key if that is close by, so that it covers the headers: they are stored before the value but output after it.
    this.#windowFrom = from - this.#record.keyAt <= WINDOWED_BYTES_MAX ? this.#record.keyAt : from
    this.#windowTo = Math.min(this.#windowFrom + WINDOW_BYTES, this.#stored.to)
    workspace.put(0, this.#region.view(this.#windowFrom, this.#windowTo - this.#windowFrom))
  }

  #openBatch(offset: number, timestamp: number): void {
    this.#batchAt = this.#to
    this.#to += kafka.HEADER_BYTES
    this.#count = 0
    this.#baseOffset = offset
    this.#baseTimestamp = timestamp
    this.#timestampDeltaMax = 0
  }

  #closeBatch(): void {
    const at = this.#batchAt
    if (at === NO_BATCH) return
    this.#batchAt = NO_BATCH
    const { bytes, view } = workspace
    kafka.setInt64(view, at + kafka.BASE_OFFSET_AT, this.#baseOffset)
    view.setInt32(at + kafka.LENGTH_AT, this.#to - at - kafka.LEADER_EPOCH_AT)
    view.setInt32(at + kafka.LEADER_EPOCH_AT, this.#epoch)
    view.setInt8(at + kafka.MAGIC_AT, kafka.MAGIC)
    view.setInt16(at + kafka.ATTRIBUTES_AT, 0)
    view.setInt32(at + kafka.LAST_OFFSET_DELTA_AT, this.#lastOffsetDelta)
    kafka.setInt64(view, at + kafka.BASE_TIMESTAMP_AT, this.#baseTimestamp)
    kafka.setInt64(view, at + kafka.MAX_TIMESTAMP_AT, this.#baseTimestamp + this.#timestampDeltaMax)
    // No producer id, epoch or sequence: each is -1.
    bytes.fill(0xff, at + kafka.PRODUCER_ID_AT, at + kafka.RECORD_COUNT_AT)
    view.setInt32(at + kafka.RECORD_COUNT_AT, this.#count)
    view.setUint32(at + kafka.CRC_AT, crc32c(bytes.subarray(at + kafka.ATTRIBUTES_AT, this.#to)))
  }
}

/** Computes the value of a record's length field. The extra 1 in the sum is for the attributes byte. */
function recordLength(
  timestampDelta: number,
  offsetDelta: number,
  keyLength: number,
  valueLength: number,
  headersBytes: number,
): number {
  return (
    1 +
    varintBytes(timestampDelta) +
    varintBytes(offsetDelta) +
    fieldBytes(keyLength) +
    fieldBytes(valueLength) +
    headersBytes
  )
}

const fieldBytes = (length: number): number => (length < 0 ? 1 : varintBytes(length) + length)
