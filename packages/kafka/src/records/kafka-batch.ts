/**
 * The layout of Kafka's record batch (magic 2). Fixed-width numbers are big-endian. The others are zigzag varints.
 *
 * ```
 * batch  = header (61 bytes), record*                 (the records may be compressed as a whole)
 * record = length, attributes (1 byte), time delta, offset delta, key length, key, value length, value, header count, header*
 * header = name length, name, value length, value     (a length of -1 stands for null)
 * ```
 */

export const BASE_OFFSET_AT = 0
/** The number of bytes after this field. */
export const LENGTH_AT = 8
export const LEADER_EPOCH_AT = 12
export const MAGIC_AT = 16
/** CRC-32C of the bytes after this field. */
export const CRC_AT = 17
export const ATTRIBUTES_AT = 21
export const LAST_OFFSET_DELTA_AT = 23
export const BASE_TIMESTAMP_AT = 27
export const MAX_TIMESTAMP_AT = 35
export const PRODUCER_ID_AT = 43
export const PRODUCER_EPOCH_AT = 51
export const BASE_SEQUENCE_AT = 53
export const RECORD_COUNT_AT = 57
export const HEADER_BYTES = 61

export const MAGIC = 2
export const COMPRESSION_MASK = 0b111
export const TRANSACTIONAL = 0b1_0000
export const CONTROL = 0b10_0000
export const NO_TIMESTAMP = -1

const TWO_32 = 2 ** 32

/** Not exact above 2^53. Callers reject such values with a range check. */
export const getInt64 = (view: DataView, at: number): number => view.getInt32(at) * TWO_32 + view.getUint32(at + 4)

export function setInt64(view: DataView, at: number, value: number): void {
  view.setInt32(at, Math.floor(value / TWO_32))
  view.setUint32(at + 4, value >>> 0)
}

export const viewOf = (bytes: Uint8Array): DataView => new DataView(bytes.buffer, bytes.byteOffset, bytes.length)

/** The size of a 32-bit number as a varint. */
export const varintBytes = (value: number): number => ((38 - Math.clz32(((value << 1) ^ (value >> 31)) | 1)) / 7) | 0

/** Writes a 32-bit number, and returns the end position. */
export function putVarint(bytes: Uint8Array, from: number, value: number): number {
  let at = from
  let rest = (value << 1) ^ (value >> 31)
  for (; (rest & ~0x7f) !== 0; rest >>>= 7) bytes[at++] = rest | 0x80
  bytes[at] = rest
  return at + 1
}
