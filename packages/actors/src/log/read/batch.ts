import { inspect } from 'node:util'
import {
  assert,
  BATCH_HEADER_BYTES,
  batchBaseOffset,
  batchEpoch,
  batchKeptCount,
  batchProducerId,
  batchRecordCount,
  batchRecordOffset,
  batchRecordsEnd,
  batchSequenceFirst,
  batchTimestampFirst,
  isBatchThinned,
  keyText,
  LENGTH_NULL,
  RECORD_HEADER_BYTES,
  RECORD_HEADERS_LENGTH_AT,
  RECORD_KEY_LENGTH_AT,
  RECORD_TIMESTAMP_DELTA_AT,
  RECORD_VALUE_LENGTH_AT,
  Region,
  shown,
  toJson,
  WalrusError,
} from '@walrus-log/core'
import { KEPT_CONTENT, type WindowContent } from '../pool/window-content.js'
import { decodeHeaders, type ValueCodec } from '../values/codec.js'
import { shortText } from '../values/short-text.js'

// What is done for each record is written to be short. A reader's first hundred thousand records come before V8 has compiled
// its loop, and once it has, it puts into the loop what fits there, and makes no object for a record that is not kept. So
// the words of a record's header are numbers here, which are shorter code than constants: the value's length, the key's,
// that of the headers, and the time. They are taken as signed ones, of which -1 says that there is none: as an unsigned one
// it would be a number on the heap until then.
assert(
  RECORD_HEADER_BYTES === 16 &&
    RECORD_VALUE_LENGTH_AT === 0 &&
    RECORD_KEY_LENGTH_AT === 4 &&
    RECORD_HEADERS_LENGTH_AT === 8 &&
    RECORD_TIMESTAMP_DELTA_AT === 12 &&
    (LENGTH_NULL | 0) === -1,
  'a record has the header that is read here',
)

/** A record as `JSON.stringify` and `walrus read --json` give it: bytes are base64, and a key only where it is no text. */
export interface RecordJson {
  /** Where the record is. */
  partition: number
  /** The record's position in its partition. */
  offset: number
  /** Milliseconds since 1970. */
  timestamp: number
  /** Text, or base64 where it is none. */
  key: string | null
  /** Only of a record that has some. */
  headers?: Record<string, unknown>
  /** As JSON: bytes are base64, an error is `{ name, message, … }`. */
  value: unknown
}

/** A record that was redriven has a `DeadLetter` under this name in its headers. Only the group that it names is given the record. */
export const REDRIVEN_HEADER = 'walrus-redriven'
const REDRIVEN_BYTES = Buffer.from(REDRIVEN_HEADER)

/** What a record needs of its batch. */
interface RecordHome {
  readonly partition: number
  readonly leaseEpoch: number
  readonly timestampFirst: number
  readonly codec: ValueCodec
  readonly region: Region
}

/**
 * One record of a batch, decoded lazily. It is valid until the next batch is pulled from the reader. After that it may
 * throw `RECORD_OVERWRITTEN`, and its views (`bytes`, `key`, and `value` with the `'bytes'` codec) may show other
 * records. Use `batch.copy()` to keep records longer.
 */
export class LogRecord<Value = unknown> {
  /** The record's position in its partition. */
  readonly offset: number
  readonly #batch: RecordHome
  /** Where the record's header begins; iteration has checked that the record lies within its batch. */
  readonly #at: number

  /** @internal */
  constructor(batch: RecordHome, at: number, offset: number) {
    this.offset = offset
    this.#batch = batch
    this.#at = at
  }

  /** The record's partition. */
  get partition(): number {
    return this.#batch.partition
  }

  /**
   * Epoch of the writer that stored it.
   *
   * @internal
   */
  get leaseEpoch(): number {
    return this.#batch.leaseEpoch
  }

  // Each of these only passes on: what is that short, V8 puts into every loop that asks for it, and makes no object for a
  // record that is not kept.

  /** Milliseconds since 1970. */
  get timestamp(): number {
    return readTimestamp(this.#batch, this.#at)
  }

  /** The value as the topic's codec decodes it; null for a record without one. */
  get value(): Value {
    return readValue(this.#batch, this.#at, this.offset)
  }

  /** The value's bytes as they are stored; a view. */
  get bytes(): Uint8Array | null {
    return viewBytes(this.#batch, this.#at)
  }

  /** The key's bytes; a view. Null for a record without one. */
  get key(): Uint8Array | null {
    return viewKey(this.#batch, this.#at)
  }

  /** The record's headers, or null if it has none. */
  get headers(): Record<string, unknown> | null {
    return readHeaders(this.#batch, this.#at, this.offset)
  }

  /** Whether `topic.redrive` has appended it, as the copy of an earlier record. Its header `walrus-redriven` says of which. */
  get isRedriven(): boolean {
    return this.headersContain(REDRIVEN_BYTES) && this.headers?.[REDRIVEN_HEADER] !== undefined
  }

  /**
   * The headers as they are stored: a view, like `bytes`.
   *
   * @internal
   */
  get packedHeaders(): Uint8Array | null {
    const { region } = this.#batch
    const length = region.i32[(this.#at >>> 2) + 2]
    return length === -1 ? null : region.view(valueAt(region.i32, this.#at) - length, length)
  }

  /** @internal */
  get hasValue(): boolean {
    return this.#batch.region.i32[this.#at >>> 2] !== -1
  }

  /**
   * The key as a string that no other key has.
   *
   * @internal
   */
  get keyId(): string | undefined {
    const { i32, u8, bytes } = this.#batch.region
    const length = i32[(this.#at >>> 2) + 1]
    if (length === -1) return undefined
    const at = this.#at + 16
    return shortText(u8, at, length) ?? bytes.toString('latin1', at, at + length)
  }

  /**
   * Of its header, key, headers and value.
   *
   * @internal
   */
  get storedBytes(): number {
    const { i32 } = this.#batch.region
    return valueAt(i32, this.#at) + lengthOf(i32[this.#at >>> 2]) - this.#at
  }

  /**
   * Whether these bytes occur in its headers, which are not decoded for that.
   *
   * @internal
   */
  headersContain(wanted: Uint8Array): boolean {
    const { region } = this.#batch
    return region.i32[(this.#at >>> 2) + 2] >= wanted.length && findInHeaders(region, this.#at, wanted)
  }

  /**
   * The same record in memory that has no other one.
   *
   * @internal
   */
  alone(): LogRecord<Value> {
    if (!(this.#batch instanceof Batch)) return this
    const { partition, leaseEpoch, timestampFirst, codec, region: shared } = this.#batch
    const region = Region.allocate(this.storedBytes)
    region.u8.set(shared.view(this.#at, this.storedBytes))
    return new LogRecord({ partition, leaseEpoch, timestampFirst, codec, region }, 0, this.offset)
  }

  /** For `JSON.stringify`: the same as `walrus read --json` prints. */
  toJSON(): RecordJson {
    const { partition, offset, timestamp, key, headers, value } = this
    return {
      partition,
      offset,
      timestamp,
      key: key && keyText(key),
      ...(headers && { headers: JSON.parse(toJson(headers)) }),
      value: JSON.parse(toJson(value)),
    }
  }

  /** For `console.log`, which must not fail. */
  [inspect.custom](): unknown {
    const { offset } = this
    try {
      const { partition, timestamp, key, headers, value } = this
      return { partition, offset, timestamp: new Date(timestamp), key: key && keyText(key), headers, value }
    } catch (error) {
      return { offset, error }
    }
  }
}

// Of the record whose header begins at `at`. The region is asked for once: the batch looks each time whether its records
// are still there.

function readTimestamp({ timestampFirst, region }: RecordHome, at: number): number {
  return timestampFirst + region.i32[(at >>> 2) + 3]
}

function readValue<Value>(batch: RecordHome, at: number, offset: number): Value {
  const { region } = batch
  const { i32 } = region
  const length = i32[at >>> 2]
  try {
    return length === -1 ? (null as Value) : (batch.codec.decode(region, valueAt(i32, at), length) as Value)
  } catch (cause) {
    throw undecodable('value', batch, offset, cause)
  }
}

function viewBytes({ region }: RecordHome, at: number): Uint8Array | null {
  const length = region.i32[at >>> 2]
  return length === -1 ? null : region.view(valueAt(region.i32, at), length)
}

function viewKey({ region }: RecordHome, at: number): Uint8Array | null {
  const length = region.i32[(at >>> 2) + 1]
  return length === -1 ? null : region.view(at + 16, length)
}

function readHeaders(batch: RecordHome, at: number, offset: number): Record<string, unknown> | null {
  const { region } = batch
  const length = region.i32[(at >>> 2) + 2]
  try {
    return length === -1 ? null : decodeHeaders(region, valueAt(region.i32, at) - length, length)
  } catch (cause) {
    throw undecodable('headers', batch, offset, cause)
  }
}

function findInHeaders({ i32, u8 }: Region, at: number, wanted: Uint8Array): boolean {
  const end = valueAt(i32, at)
  for (let from = end - i32[(at >>> 2) + 2]; from + wanted.length <= end; from++) {
    let same = 0
    while (same < wanted.length && u8[from + same] === wanted[same]) same++
    if (same === wanted.length) return true
  }
  return false
}

function valueAt(i32: Int32Array, at: number): number {
  const word = at >>> 2
  // Most records have neither key nor headers.
  return (i32[word + 1] & i32[word + 2]) === -1 ? at + 16 : behindKey(i32, at)
}

function behindKey(i32: Int32Array, at: number): number {
  const word = at >>> 2
  const keyEnd = at + 16 + lengthOf(i32[word + 1])
  // Most records with a key have no headers.
  return i32[word + 2] === -1 ? keyEnd : keyEnd + lengthOf(i32[word + 2])
}

/** A producer may have written any number. */
function lengthOf(length: number): number {
  return length === -1 ? 0 : length >>> 0
}

/**
 * Records from one partition and one producer, in order. A batch can be iterated repeatedly until the next one is
 * pulled. In a compacted topic, the offsets of removed records are missing.
 */
export class Batch<Value = unknown> implements Iterable<LogRecord<Value>> {
  /** Always undefined. Distinguishes a batch from a `Gap`. */
  declare readonly gap: undefined
  /** The partition of the records. */
  readonly partition: number
  /** The offset of the first record that iteration yields, or one past the batch if it yields none. */
  readonly baseOffset: number
  /** The number of records that iteration yields. */
  readonly count: number
  /** The `producer.id` of the producer that wrote the batch. */
  readonly producerId: number
  /** The base timestamp, in milliseconds since 1970. The records' timestamps are stored relative to it. */
  readonly timestampFirst: number
  /**
   * Decodes the records' values.
   *
   * @internal
   */
  readonly codec: ValueCodec
  readonly #region: Region
  readonly #content: WindowContent
  readonly #at: number
  readonly #end: number
  readonly #skip: number

  /** `from`: records of the batch before this offset are left out. `content`: whether they are still there. */
  constructor(
    region: Region,
    at: number,
    end: number,
    partition: number,
    codec: ValueCodec,
    from: number,
    content = KEPT_CONTENT,
    countMax = Number.POSITIVE_INFINITY,
  ) {
    const baseOffset = batchBaseOffset(region, at)
    this.#region = region
    this.#content = content
    this.codec = codec
    this.partition = partition
    this.producerId = batchProducerId(region, at)
    this.timestampFirst = batchTimestampFirst(region, at)
    this.#at = at
    this.#end = end
    if (isBatchThinned(region, at)) {
      const kept = batchKeptCount(region, at)
      this.#skip = 0
      while (this.#skip < kept && batchRecordOffset(region, at, this.#skip) < from) this.#skip++
      this.count = kept - this.#skip
      this.baseOffset =
        this.count > 0 ? batchRecordOffset(region, at, this.#skip) : baseOffset + batchRecordCount(region, at)
    } else {
      this.#skip = Math.max(from - baseOffset, 0)
      this.baseOffset = baseOffset + this.#skip
      this.count = batchRecordCount(region, at) - this.#skip
    }
    if (this.count > countMax) this.count = countMax
  }

  /**
   * `count` of its records, from an offset on, in the same memory.
   *
   * @internal
   */
  part(from: number, count: number): Batch<Value> {
    return new Batch<Value>(this.region, this.#at, this.#end, this.partition, this.codec, from, this.#content, count)
  }

  /**
   * Its records below that offset, in the same memory.
   *
   * @internal
   */
  before(offset: number): Batch<Value> {
    if (this.count === 0 || this.offsetEnd <= offset) return this
    let count = 0
    for (const record of this) if (record.offset < offset) count++
    return this.part(this.baseOffset, count)
  }

  /** False if no key, header or value of the batch has these bytes as it is stored. Much faster than a look at each record. */
  mayContain(bytes: Uint8Array): boolean {
    return this.region.bytes.subarray(this.#at, this.#end).includes(bytes as Buffer)
  }

  /**
   * The memory that the records are in. Throws `RECORD_OVERWRITTEN` once others are there.
   *
   * @internal
   */
  get region(): Region {
    if (this.#content.isOverwritten) throw overwritten(this)
    return this.#region
  }

  /**
   * Epoch of the writer that stored it.
   *
   * @internal
   */
  get leaseEpoch(): number {
    return batchEpoch(this.region, this.#at)
  }

  /**
   * The offset after the last record that iteration yields. The batch has one.
   *
   * @internal
   */
  get offsetEnd(): number {
    const { region } = this
    if (!isBatchThinned(region, this.#at)) return this.baseOffset + this.count
    return batchRecordOffset(region, this.#at, this.#skip + this.count - 1) + 1
  }

  /** The sequence of the batch's first record, even if iteration skips that record. */
  get sequenceFirst(): number {
    return batchSequenceFirst(this.region, this.#at)
  }

  /**
   * From a record's offset to its producer's number of it.
   *
   * @internal
   */
  get sequenceShift(): number {
    return this.sequenceFirst - batchBaseOffset(this.region, this.#at)
  }

  /** Copies the records, or those starting at offset `from`, to their own memory. The copy never throws `RECORD_OVERWRITTEN`. */
  copy(from = this.baseOffset): Batch<Value> {
    const end = batchBaseOffset(this.region, this.#at) + batchRecordCount(this.region, this.#at)
    if (!(Number.isSafeInteger(from) && from >= 0 && from <= end)) {
      throw new WalrusError(
        'INVALID_ARGUMENT',
        `a batch of offsets up to ${end - 1} cannot be copied from ${shown(from)}; pass an offset within the batch`,
        { field: 'from' },
      )
    }
    const length = this.#end - this.#at
    const region = Region.allocate(length)
    region.u8.set(this.region.u8.subarray(this.#at, this.#end))
    const copy = new Batch<Value>(region, 0, length, this.partition, this.codec, Math.max(from, this.baseOffset))
    // A part ends before its batch does.
    const count = Math.max(this.#skip + this.count - copy.#skip, 0)
    return count < copy.count ? copy.part(copy.baseOffset, count) : copy
  }

  /**
   * Shows each key where it lies, without a view of it. Returns the last record.
   *
   * @internal
   */
  visitKeys(visit: KeyVisitor): LogRecord<Value> | undefined {
    const { i32, u8 } = this.region
    const records = new RecordIterator(this, this.region, this.#at, this.#skip)
    for (let left = this.count; left > 0; left--) {
      const { at } = records
      const { offset } = records.next().value!
      const length = i32[(at >>> 2) + 1]
      if (length !== -1) visit(u8, at + 16, length, offset, i32[(at >>> 2) + 2], i32[at >>> 2] !== -1)
      if (left === 1) return new LogRecord(this, at, offset)
    }
    return undefined
  }

  [Symbol.iterator](): Iterator<LogRecord<Value>, undefined> {
    return new RecordIterator(this, this.region, this.#at, this.#skip)
  }
}

/** Walks over a batch's records. Without private names, which are longer code. */
class RecordIterator<Value> implements Iterator<LogRecord<Value>, undefined> {
  readonly batch: Batch<Value>
  readonly i32: Int32Array
  /** Where the records end, a multiple of 8. */
  readonly end: number
  /** How many records there are, with those before the first one that is given. */
  readonly count: number
  readonly offsetFirst: number
  /** Of a thinned batch: the offset of each record that is there. */
  readonly offsets: ((index: number) => number) | undefined
  at: number
  index = 0

  constructor(batch: Batch<Value>, region: Region, batchAt: number, skip: number) {
    this.batch = batch
    this.i32 = region.i32
    this.end = batchRecordsEnd(region, batchAt)
    this.count = batch.count + skip
    this.offsetFirst = batch.baseOffset - skip
    this.offsets = isBatchThinned(region, batchAt) ? (index) => batchRecordOffset(region, batchAt, index) : undefined
    this.at = batchAt + BATCH_HEADER_BYTES
    while (this.index < skip) this.next()
  }

  next(): IteratorResult<LogRecord<Value>, undefined> {
    const { index, at, i32, offsets } = this
    if (index === this.count) return { done: true, value: undefined }
    const word = at >>> 2
    const length = i32[word]
    // With a value, and neither key nor headers.
    const isPlain = length >= 0 && (i32[word + 1] & i32[word + 2]) === -1
    const end = isPlain ? at + 16 + length : behindKey(i32, at) + lengthOf(length)
    if (end > this.end) throw outsideBatch(this.batch, this.offsetFirst + index)
    this.at = (end + 7) & -8
    this.index = index + 1
    const offset = offsets === undefined ? this.offsetFirst + index : offsets(index)
    return { done: false, value: new LogRecord(this.batch, at, offset) }
  }
}

/** For messages. */
export const partitionName = ({ topic }: ValueCodec, partition: number): string =>
  topic === undefined ? `partition ${partition}` : `partition ${partition} of ${topic}`

function overwritten({ codec, partition, baseOffset: offset }: Batch): WalrusError {
  return new WalrusError(
    'RECORD_OVERWRITTEN',
    `the records from offset ${offset} of ${partitionName(codec, partition)} have been overwritten in memory by later ones; finish with a record before you request the next batch, or keep batch.copy()`,
    { offset },
  )
}

/** A `SyntaxError` with the fields of a `WalrusError`, because applications tell records that cannot be parsed by that class. */
function undecodable(field: 'value' | 'headers', batch: RecordHome, offset: number, cause: unknown): SyntaxError {
  // Throws if the record was overwritten while it was decoded.
  void batch.region
  const { partition, codec } = batch
  const topic = codec.topic === undefined ? '' : ` of topic ${codec.topic}`
  const [format, remedy] = field === 'value' ? [codec.name, 'read record.bytes'] : ['msgpack', 'use its value alone']
  const code = 'INVALID_ARGUMENT'
  const message = `${code}: the ${field} at offset ${offset} of partition ${partition}${topic} cannot be decoded as ${format}; ${remedy} or skip the record, and fix the producer that wrote it`
  return Object.assign(new SyntaxError(message, { cause }), { code, field, topic: codec.topic, partition, offset })
}

function outsideBatch(batch: Batch, offset: number): WalrusError {
  // Throws where others are in the batch's memory by now: what was read here is none of its records then.
  void batch.region
  return new WalrusError(
    'SEGMENT_CORRUPT',
    `the record at offset ${offset} of ${partitionName(batch.codec, batch.partition)} reaches outside its batch; its producer wrote it malformed: continue from a later offset`,
    { offset },
  )
}

/** The key is `length` bytes from `at` on, and the packed headers follow it. Their length is -1 if there are none. */
export type KeyVisitor = (
  bytes: Uint8Array,
  at: number,
  length: number,
  offset: number,
  headersLength: number,
  hasValue: boolean,
) => void
