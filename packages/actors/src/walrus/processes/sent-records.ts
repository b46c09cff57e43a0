// A call's records on their way to a child, and its outputs on their way back. Each list is one buffer, with entries at multiples of 8.
//
//   record:  offset (f64), base timestamp (f64), partition (u32), lease epoch (u32), and the record as it is stored
//   output:  timestamp (f64), partition (f64), the input's index in the call (u32), the topic's number (u32),
//            the lengths of key, headers and value (i32 each), and those three. -1 means that a field is absent

import { align8, Region, TRANSACTION_BYTES_MAX } from '@walrus-log/core'
import { LogRecord } from '../../log/read/batch.js'
import { LazyCopy } from '../../log/read/lazy-copy.js'
import { tooLargeError } from '../../log/transaction/protocol.js'
import { type PreparedValue, preparedBytes, putPrepared, type ValueCodec } from '../../log/values/codec.js'
import { MESSAGE_BYTES_MAX, tooLargeToSend } from './channel.js'

const RECORD_HEAD_BYTES = 8 + 8 + 4 + 4
const OUTPUT_HEAD_BYTES = 8 + 8 + 4 + 4 + 3 * 4
const ABSENT = -1
/** Memory for lists up to this size is used again, because allocating it costs as much as copying dozens of records. */
const SCRATCH_BYTES = 256 * 1024

/** A region, with the view for its timestamps and offsets. */
class Memory {
  readonly region: Region
  readonly f64: Float64Array

  constructor(bytes: number) {
    if (bytes > MESSAGE_BYTES_MAX) throw tooLargeToSend()
    this.region = Region.allocate(bytes)
    this.f64 = new Float64Array(this.region.u8.buffer)
  }
}

const scratch = new Memory(SCRATCH_BYTES)
/** Apart, because it is in use for as long as a handler runs. */
const outputScratch = new Memory(SCRATCH_BYTES)
const memoryFor = (bytes: number): Memory => (bytes <= SCRATCH_BYTES ? scratch : new Memory(bytes))

/** In the parent. The result is valid until the next call of this function or of `visitOutputs`. */
export function packRecords(records: readonly LogRecord[]): Uint8Array {
  let bytes = 0
  for (const record of records) bytes += RECORD_HEAD_BYTES + align8(record.storedBytes)
  const { region, f64 } = memoryFor(bytes)
  let at = 0
  for (const record of records) {
    f64[at >>> 3] = record.offset
    f64[(at >>> 3) + 1] = record.copyTo(region, at + RECORD_HEAD_BYTES)
    region.u32[(at >>> 2) + 4] = record.partition
    region.u32[(at >>> 2) + 5] = record.leaseEpoch
    at += RECORD_HEAD_BYTES + align8(record.storedBytes)
  }
  return region.view(0, bytes)
}

/** In the child. The records have memory of their own, because the handler may keep them. */
export function unpackRecords(bytes: Uint8Array, codec: ValueCodec): LogRecord[] {
  const { region, f64 } = new Memory(bytes.length)
  region.u8.set(bytes)
  const lazyCopy = new LazyCopy(0, bytes.length)
  const records: LogRecord[] = []
  // The records of one stored batch share it.
  let source: ConstructorParameters<typeof LogRecord>[0] | undefined
  for (let at = 0; at < bytes.length;) {
    const partition = region.u32[(at >>> 2) + 4]
    const leaseEpoch = region.u32[(at >>> 2) + 5]
    const timestampFirst = f64[(at >>> 3) + 1]
    if (source?.timestampFirst !== timestampFirst || source.partition !== partition || source.leaseEpoch !== leaseEpoch)
      source = { partition, leaseEpoch, timestampFirst, codec, region, lazyCopy }
    const record = new LogRecord(source, at + RECORD_HEAD_BYTES, f64[at >>> 3])
    records.push(record)
    at += RECORD_HEAD_BYTES + align8(record.storedBytes)
  }
  return records
}

/** In the child: the outputs of the running call. Lists share their memory, so only the newest is valid. */
export class Outputs {
  #memory = outputScratch
  #end = 0
  /** By input. The parent applies the exact limit, and this one stops a handler that appends without end. */
  readonly #dataBytes: number[] = []
  /** The parent would forget a topic that nothing here refers to. */
  readonly #topics = new Set<object>()

  /** Throws `RECORD_TOO_LARGE`. */
  add(
    input: number,
    topic: { readonly number: number },
    partition: number | undefined,
    key: Uint8Array | undefined,
    headers: Uint8Array | undefined,
    timestamp: number | undefined,
    value: PreparedValue | null,
  ): void {
    const keyAt = this.#end + OUTPUT_HEAD_BYTES
    const valueAt = keyAt + (key?.length ?? 0) + (headers?.length ?? 0)
    // A UTF-16 unit needs at most three bytes, so a short string is encoded without being measured first.
    let limit = valueAt + (typeof value === 'string' ? 3 * value.length : (value?.length ?? 0))
    if (limit > this.#memory.region.byteLength) {
      limit = valueAt + (value === null ? 0 : preparedBytes(value))
      if (limit - keyAt > TRANSACTION_BYTES_MAX) throw tooLargeError()
      this.#reserve(limit)
    }
    const { region, f64 } = this.#memory
    const valueLength = value === null ? ABSENT : putPrepared(value, region, valueAt, limit)
    const end = valueAt + Math.max(valueLength, 0)
    const dataBytes = (this.#dataBytes[input] ?? 0) + end - keyAt
    if (dataBytes > TRANSACTION_BYTES_MAX) throw tooLargeError()
    this.#dataBytes[input] = dataBytes
    const word = this.#end >>> 2
    f64[word >>> 1] = timestamp ?? ABSENT
    f64[(word >>> 1) + 1] = partition ?? ABSENT
    region.u32[word + 4] = input
    region.u32[word + 5] = topic.number
    this.#topics.add(topic)
    region.i32[word + 6] = key?.length ?? ABSENT
    region.i32[word + 7] = headers?.length ?? ABSENT
    region.i32[word + 8] = valueLength
    if (key !== undefined) region.put(keyAt, key)
    if (headers !== undefined) region.put(valueAt - headers.length, headers)
    this.#end = align8(end)
  }

  #reserve(end: number): void {
    if (end <= this.#memory.region.byteLength) return
    const larger = new Memory(Math.max(end, Math.min(2 * end, MESSAGE_BYTES_MAX)))
    larger.region.put(0, this.bytes)
    this.#memory = larger
  }

  get bytes(): Uint8Array {
    return this.#memory.region.view(0, this.#end)
  }
}

export interface Output {
  input: number
  topic: number
  partition: number | undefined
  timestamp: number | undefined
  key: Uint8Array | undefined
  headers: Uint8Array | undefined
  value: Uint8Array | undefined
}

/** In the parent. An output's bytes are valid only during `visit`. */
export function visitOutputs(bytes: Uint8Array, visit: (output: Output) => void): void {
  const { region, f64 } = memoryFor(bytes.length)
  const { i32, u32 } = region
  region.u8.set(bytes)
  let at = 0
  const next = (length: number): Uint8Array | undefined => {
    if (length < 0) return undefined
    at += length
    return region.view(at - length, length)
  }
  const present = (number: number): number | undefined => (number === ABSENT ? undefined : number)
  for (; at < bytes.length; at = align8(at)) {
    const word = at >>> 2
    at += OUTPUT_HEAD_BYTES
    visit({
      input: u32[word + 4],
      topic: u32[word + 5],
      partition: present(f64[(word >>> 1) + 1]),
      timestamp: present(f64[word >>> 1]),
      key: next(i32[word + 6]),
      headers: next(i32[word + 7]),
      value: next(i32[word + 8]),
    })
  }
}
