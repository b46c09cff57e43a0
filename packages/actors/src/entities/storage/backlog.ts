import { unpack } from '../../log/values/msgpack.js'
import { encodeValue, keyText } from '../entity-type.js'
import type { StoredRecord } from './entity-log.js'
import { KeyTable } from './key-table.js'

// The layout of a record in the buffer: this fixed header, followed by the key, the headers and the value.
const OFFSET_AT = 0
const TIMESTAMP_AT = 8
/** The position of the key's previous record, or -1. */
const EARLIER_AT = 16
const KEY_LENGTH_AT = 24
/** The lengths of the headers and of the value. Each is -1 if the record does not have that part. */
const HEADERS_LENGTH_AT = 28
const VALUE_LENGTH_AT = 32
const IS_TAKEN_AT = 36
const HEAD_BYTES = 37

const INITIAL_BYTES = 4096

/**
 * The records after the checkpoint, read when the partition is opened and indexed by key until an entry takes them. They share one buffer,
 * because an object per key and record would use far more memory and slow down opening. Pure.
 *
 * Invariants: `#newest` points to each key's last record, and each record to the previous one; keys with the same hash share a chain.
 */
export class Backlog {
  /** The approximate number of keys whose records have not been taken. */
  keyCount = 0
  readonly #newest: KeyTable
  #bytes = new Uint8Array(INITIAL_BYTES)
  #view = new DataView(this.#bytes.buffer)
  #end = 0

  constructor(random: () => number) {
    this.#newest = KeyTable.withRandomSecret(random)
  }

  /** Copies the record. `key` is the record's key. */
  add(key: Uint8Array, record: StoredRecord): void {
    const { offset, timestamp, bytes } = record
    const packed = record.packedHeaders ?? (record.headers && encodeValue(record.headers))
    const at = this.#end
    const earlier = this.#newest.get(key)
    this.#reserve(HEAD_BYTES + key.length + (packed?.length ?? 0) + (bytes?.length ?? 0))
    const view = this.#view
    view.setFloat64(at + OFFSET_AT, offset)
    view.setFloat64(at + TIMESTAMP_AT, timestamp)
    view.setFloat64(at + EARLIER_AT, earlier)
    view.setInt32(at + KEY_LENGTH_AT, key.length)
    view.setInt32(at + HEADERS_LENGTH_AT, packed?.length ?? -1)
    view.setInt32(at + VALUE_LENGTH_AT, bytes?.length ?? -1)
    this.#bytes.set(key, at + HEAD_BYTES)
    if (packed !== null) this.#bytes.set(packed, at + HEAD_BYTES + key.length)
    if (bytes !== null) this.#bytes.set(bytes, this.#end - bytes.length)
    this.#newest.set(key, at)
    if (earlier < 0) this.keyCount++
  }

  has(key: Uint8Array): boolean {
    return this.#newest.get(key) >= 0
  }

  /** Removes the key's remaining records, and returns copies of them in order. Returns undefined if there are none. */
  take(key: Uint8Array): StoredRecord[] | undefined {
    const view = this.#view
    let records: StoredRecord[] | undefined
    for (let at = this.#newest.get(key); at >= 0; at = view.getFloat64(at + EARLIER_AT)) {
      if (Buffer.compare(this.#keyAt(at), key) !== 0) continue
      if (this.#bytes[at + IS_TAKEN_AT] === 1) break
      this.#bytes[at + IS_TAKEN_AT] = 1
      records ??= []
      records.push(this.#recordAt(at, key))
    }
    if (records !== undefined) this.keyCount--
    return records?.reverse()
  }

  /** Yields the key of each record that has not been taken by the time the iteration reaches it. */
  *keys(): Generator<string, void, undefined> {
    for (let at = 0; at < this.#end; at = this.#valueAt(at) + this.#lengthAt(at + VALUE_LENGTH_AT))
      if (this.#bytes[at + IS_TAKEN_AT] === 0) yield keyText(this.#keyAt(at))
  }

  #reserve(bytes: number): void {
    this.#end += bytes
    if (this.#end <= this.#bytes.length) return
    const larger = new Uint8Array(2 * this.#end)
    larger.set(this.#bytes)
    this.#bytes = larger
    this.#view = new DataView(larger.buffer)
  }

  #lengthAt(at: number): number {
    return Math.max(this.#view.getInt32(at), 0)
  }

  #keyAt(at: number): Uint8Array {
    return this.#bytes.subarray(at + HEAD_BYTES, at + HEAD_BYTES + this.#lengthAt(at + KEY_LENGTH_AT))
  }

  #valueAt(at: number): number {
    return at + HEAD_BYTES + this.#lengthAt(at + KEY_LENGTH_AT) + this.#lengthAt(at + HEADERS_LENGTH_AT)
  }

  #recordAt(at: number, key: Uint8Array): StoredRecord {
    const view = this.#view
    const valueAt = this.#valueAt(at)
    const headersLength = view.getInt32(at + HEADERS_LENGTH_AT)
    const valueLength = view.getInt32(at + VALUE_LENGTH_AT)
    const headers = headersLength < 0 ? null : unpack(this.#bytes.subarray(valueAt - headersLength, valueAt))
    return new TakenRecord(
      view.getFloat64(at + OFFSET_AT),
      view.getFloat64(at + TIMESTAMP_AT),
      key,
      headers as StoredRecord['headers'],
      valueLength < 0 ? null : this.#bytes.slice(valueAt, valueAt + valueLength),
    )
  }
}

class TakenRecord implements StoredRecord {
  readonly offset: number
  readonly timestamp: number
  readonly key: Uint8Array
  readonly headers: StoredRecord['headers']
  readonly bytes: Uint8Array | null

  constructor(
    offset: number,
    timestamp: number,
    key: Uint8Array,
    headers: StoredRecord['headers'],
    bytes: Uint8Array | null,
  ) {
    this.offset = offset
    this.timestamp = timestamp
    this.key = key
    this.headers = headers
    this.bytes = bytes
  }

  /** Decoded on each access, so that an unreadable event fails only its own entity, and `apply` may keep the value. */
  get value(): unknown {
    return this.bytes && unpack(this.bytes)
  }
}
