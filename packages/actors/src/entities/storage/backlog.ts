import { unpack } from '../../log/values/msgpack.js'
import { encodeValue, keyText } from '../entity-type.js'
import type { StoredRecord } from './entity-log.js'
import { KeyTable } from './key-table.js'

// A record lies in the buffer as this head, and then its key, headers and value.
const OFFSET_AT = 0
const TIMESTAMP_AT = 8
/** Where the key's record before it lies; -1: there is none. */
const EARLIER_AT = 16
const KEY_LENGTH_AT = 24
/** -1 for either: the record has none. */
const HEADERS_LENGTH_AT = 28
const VALUE_LENGTH_AT = 32
const IS_TAKEN_AT = 36
const HEAD_BYTES = 37

const BYTES_FIRST = 4096

/**
 * Records that an opening has found after the checkpoint, by their keys, until an entry takes them. They are kept in one buffer, because
 * objects for each key and record would take twenty times the memory, and most of the opening's time. Pure.
 *
 * Invariants: `#newest` leads to the last record of each key, and that one to those before; keys with the same hash share such a chain.
 */
export class Backlog {
  /** About how many keys have records that were not taken. */
  keyCount = 0
  readonly #newest: KeyTable
  #bytes = new Uint8Array(BYTES_FIRST)
  #view = new DataView(this.#bytes.buffer)
  #end = 0

  constructor(random: () => number) {
    this.#newest = KeyTable.by(random)
  }

  /** Copies the record, which has that key. */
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

  /** The key's records that were not taken yet, in their order and in memory of their own. Undefined: there are none. */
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

  /** The key of each record that is not taken by the time at which it is its turn. */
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

  /** Decoded each time: an event that cannot be read stops its own entity alone, and `apply` may keep what it is given. */
  get value(): unknown {
    return this.bytes && unpack(this.bytes)
  }
}
