// The binary format of a cluster's objects. README.md in this folder has the layout.

import { crc32 } from 'node:zlib'
import {
  BLOCK_BYTES_MAX,
  batchBaseOffset,
  batchLength,
  batchRecordCount,
  checkBatch,
  codecOf,
  isWalrusError,
  type Region,
  WalrusError,
} from '@walrus-log/core'
import type { IndexEntry } from './types.js'

const FORMAT = 1
const WORD_BYTES = 4

/** Complete batches that are fetched together. */
export interface TierBlock {
  /** The offset after its last record. */
  next: number
  bytes: number
  storedBytes: number
  timestampMax: number
}

export interface RecordsHead {
  /** See `codecOf`. 0 means uncompressed. */
  codec: number
  blocks: TierBlock[]
  /** The length of the producer table, which follows the blocks. `headBytesOf` requires this to be the last field. */
  producersBytes: number
}

export interface PageHead {
  entries: IndexEntry[]
}

export function damagedObjectError(key: string, what: string): WalrusError {
  const message = `the object ${key} in the cluster's store ${what}; restore it from the bucket's versions or a copy, or discard its records with 'walrus trim TOPIC --partition N --before OFFSET --cluster HOST:PORT'`
  return new WalrusError('SEGMENT_CORRUPT', message, { file: key })
}

/** Rethrows an error. If it is a `damagedObjectError`, the message gains the offset at which the damage ends. */
export const advisingTrim =
  (before: number) =>
  (error: unknown): never => {
    if (isWalrusError(error) && error.message.endsWith("HOST:PORT'")) error.message += `, where OFFSET is ${before}`
    throw error
  }

/** The head includes the key, to detect an object stored under the wrong key. */
export function encodeHead(key: string, head: RecordsHead | PageHead): Uint8Array {
  const bytes = Buffer.from(`\0\0\0\0${JSON.stringify({ format: FORMAT, key, ...head })}`)
  bytes.writeUInt32LE(crc32(bytes.subarray(WORD_BYTES)))
  return bytes
}

export function decodeHead<Head extends RecordsHead | PageHead>(key: string, given: Uint8Array): Head {
  const bytes = Buffer.from(given.buffer, given.byteOffset, given.length)
  if (bytes.readUInt32LE() !== crc32(bytes.subarray(WORD_BYTES))) throw damagedObjectError(key, 'has a damaged head')
  const head = JSON.parse(bytes.toString('utf8', WORD_BYTES)) as Head & { format: number; key: string }
  if (head.format !== FORMAT) {
    const message = `the object ${key} has format ${head.format}, and this version reads ${FORMAT}; upgrade this node`
    throw new WalrusError('FORMAT_VERSION', message, { file: key })
  }
  if (head.key !== key) throw damagedObjectError(key, `has the content of ${head.key}`)
  return head
}

/** The length of the head at the start of these bytes, for an object whose index entry is lost. */
export function headBytesOf(key: string, start: Uint8Array, level: number): number {
  if (level > 0) return start.length
  const bytes = Buffer.from(start.buffer, start.byteOffset, start.length)
  const last = bytes.indexOf('"producersBytes"')
  if (last < 0) throw damagedObjectError(key, 'has a damaged head')
  return bytes.indexOf('}', last) + 1
}

/** Returns a copy. Codecs process 128 KiB chunks. Each chunk is prefixed with its stored length, and is stored raw unless it shrinks. */
export function encodeBlock(batches: Uint8Array, codecNumber: number): Uint8Array {
  const codec = codecOf(codecNumber)?.codec
  if (codec === undefined) return Buffer.from(batches)
  const block = Buffer.allocUnsafe(batches.length + WORD_BYTES * Math.ceil(batches.length / BLOCK_BYTES_MAX))
  let position = 0
  for (let at = 0; at < batches.length; at += BLOCK_BYTES_MAX) {
    const raw = batches.subarray(at, at + BLOCK_BYTES_MAX)
    const compressed = codec.compress(raw)
    const chunk = compressed.length < raw.length ? compressed : raw
    block.writeUInt32LE(chunk.length, position)
    block.set(chunk, position + WORD_BYTES)
    position += WORD_BYTES + chunk.length
  }
  return block.subarray(0, position)
}

/** Fills `target`. Returns false if the block is damaged. */
export function decompressBlock(stored: Uint8Array, codecNumber: number, target: Uint8Array): boolean {
  const codec = codecOf(codecNumber)?.codec
  const block = Buffer.from(stored.buffer, stored.byteOffset, stored.length)
  let position = 0
  for (let at = 0; at < target.length; at += BLOCK_BYTES_MAX) {
    if (codec === undefined || position + WORD_BYTES > block.length) return false
    const raw = target.subarray(at, at + BLOCK_BYTES_MAX)
    const end = position + WORD_BYTES + block.readUInt32LE(position)
    const chunk = block.subarray(position + WORD_BYTES, end)
    if (chunk.length === raw.length) raw.set(chunk)
    else if (!codec.decompress(chunk, raw)) return false
    position = end
  }
  return position === block.length
}

/** Whether the region holds exactly the intact batches from `first` up to `next`. */
export function areBatches(region: Region, first: number, next: number): boolean {
  let offset = first
  for (let at = 0; at < region.byteLength; at += batchLength(region, at)) {
    if (checkBatch(region, at, region.byteLength - at) !== 'sound' || batchBaseOffset(region, at) !== offset)
      return false
    offset += batchRecordCount(region, at)
  }
  return offset === next
}
