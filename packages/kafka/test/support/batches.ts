// Encodes and decodes Kafka record batches for tests. It shares no code with the listener's transcoding, so each checks the other.

type Bytes = string | Uint8Array | null

export interface NewRecord {
  key?: Bytes
  value?: Bytes
  timestamp?: number
  headers?: readonly (readonly [key: string, value: Bytes])[]
}

export interface BatchOptions {
  producerId?: number
  producerEpoch?: number
  baseSequence?: number
  /** The low three bits select the compression codec. */
  attributes?: number
  compress?: (records: Buffer) => Uint8Array
}

export interface FetchedRecord {
  offset: number
  leaderEpoch: number
  timestamp: number
  key: Buffer | null
  value: Buffer | null
  headers: [key: string, value: Buffer | null][]
}

/** Positions in a batch's header. */
const AT = {
  length: 8,
  leaderEpoch: 12,
  magic: 16,
  crc: 17,
  attributes: 21,
  lastOffsetDelta: 23,
  timestampFirst: 27,
  timestampMax: 35,
  producerId: 43,
  producerEpoch: 51,
  baseSequence: 53,
  count: 57,
  records: 61,
}
export const TIMESTAMP_DEFAULT = 1_700_000_000_000

const CRC_TABLE = Int32Array.from({ length: 256 }, (_, crc) => {
  for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0x82f63b78 : 0)
  return crc
})

function crc32c(bytes: Uint8Array): number {
  let crc = -1
  for (let at = 0; at < bytes.length; at++) crc = (crc >>> 8) ^ CRC_TABLE[(crc ^ bytes[at]) & 0xff]
  return ~crc >>> 0
}

function varint(value: number): Buffer {
  const bytes: number[] = []
  let rest = value < 0 ? -2 * value - 1 : 2 * value
  for (; rest >= 128; rest = Math.floor(rest / 128)) bytes.push(128 + (rest % 128))
  return Buffer.from([...bytes, rest])
}

function sized(bytes: Bytes = null): Buffer {
  if (bytes === null) return varint(-1)
  const body = typeof bytes === 'string' ? Buffer.from(bytes) : bytes
  return Buffer.concat([varint(body.length), body])
}

/** Encodes one batch. A string is shorthand for a record with only that value. */
export function encodeBatch(given: readonly (NewRecord | string)[], options: BatchOptions = {}): Buffer {
  const { producerId = -1, producerEpoch = -1, baseSequence = -1, attributes = 0, compress } = options
  const records = given.map((record): NewRecord => (typeof record === 'string' ? { value: record } : record))
  const times = records.map(({ timestamp = TIMESTAMP_DEFAULT }) => timestamp)
  const body = Buffer.concat(
    records.map(({ key, value, headers = [] }, index) =>
      sized(
        Buffer.concat([
          Buffer.alloc(1),
          varint(times[index] - times[0]),
          varint(index),
          sized(key),
          sized(value),
          varint(headers.length),
          ...headers.flatMap((header) => header.map((part) => sized(part))),
        ]),
      ),
    ),
  )
  const batch = Buffer.concat([Buffer.alloc(AT.records), compress?.(body) ?? body])
  batch.writeInt32BE(batch.length - AT.leaderEpoch, AT.length)
  batch.writeInt32BE(-1, AT.leaderEpoch)
  batch.writeInt8(2, AT.magic)
  batch.writeInt16BE(attributes, AT.attributes)
  batch.writeInt32BE(records.length - 1, AT.lastOffsetDelta)
  batch.writeBigInt64BE(BigInt(times[0] ?? -1), AT.timestampFirst)
  batch.writeBigInt64BE(BigInt(times.reduce((max, time) => Math.max(max, time), -1)), AT.timestampMax)
  batch.writeBigInt64BE(BigInt(producerId), AT.producerId)
  batch.writeInt16BE(producerEpoch, AT.producerEpoch)
  batch.writeInt32BE(baseSequence, AT.baseSequence)
  batch.writeInt32BE(records.length, AT.count)
  return withChecksum(batch)
}

/** Recomputes the checksum after a test has modified the batch. */
export function withChecksum(batch: Buffer): Buffer {
  batch.writeUInt32BE(crc32c(batch.subarray(AT.attributes)), AT.crc)
  return batch
}

/** Decodes the batches of a Fetch response into records. Throws if a batch is incomplete, compressed or inconsistent. */
export function decodeBatches(bytes: Buffer | null): FetchedRecord[] {
  const batches: FetchedRecord[][] = []
  for (let at = 0; bytes !== null && at < bytes.length;) {
    const end = at + AT.leaderEpoch + bytes.readInt32BE(at + AT.length)
    batches.push(decodeBatch(bytes.subarray(at, end)))
    at = end
  }
  return batches.flat()
}

function decodeBatch(batch: Buffer): FetchedRecord[] {
  if (batch.readUInt32BE(AT.crc) !== crc32c(batch.subarray(AT.attributes))) throw new Error('a wrong checksum')
  if (batch[AT.magic] !== 2 || batch.readInt16BE(AT.attributes) !== 0) throw new Error('a wrong magic or attributes')
  let at = AT.records
  const number = (): number => {
    let value = 0
    for (let factor = 1, more = true; more; factor *= 128) {
      const byte = batch.readUInt8(at++)
      value += (byte % 128) * factor
      more = byte >= 128
    }
    return value % 2 === 0 ? value / 2 : -(value + 1) / 2
  }
  const field = (): Buffer | null => {
    const length = number()
    if (length === -1) return null
    at += length
    return batch.subarray(at - length, at)
  }
  const records = Array.from({ length: batch.readInt32BE(AT.count) }, (): FetchedRecord => {
    const end = number() + at++
    const timestamp = Number(batch.readBigInt64BE(AT.timestampFirst)) + number()
    const delta = number()
    const [key, value] = [field(), field()]
    const headers = Array.from({ length: number() }, (): [string, Buffer | null] => [`${field()}`, field()])
    if (at !== end || delta > batch.readInt32BE(AT.lastOffsetDelta)) throw new Error('an inconsistent record')
    const offset = Number(batch.readBigInt64BE(0)) + delta
    return { offset, leaderEpoch: batch.readInt32BE(AT.leaderEpoch), timestamp, key, value, headers }
  })
  if (at !== batch.length) throw new Error('bytes after the last record')
  return records
}
