import { crc32 } from 'node:zlib'
import { toJson } from '@walrus-log/core'
import type { HeaderEntry } from './export-parts.js'

// Two checks of the same records. The content check does not depend on the order, so it can be taken of the source before
// anybody knows where a record will go; the chain does, and is kept for each producer in each partition.

/** A record with an empty key is another one than a record without a key. */
const KEYED = 1

/** Any odd number does; this one's bits are well mixed. */
const CHAIN_FACTOR = 0x9e3779b1

/** What a record holds, in 32 bits. A byte that has gone from the key to the value makes another record of it. */
export function recordHash(value: Uint8Array, key: string | Uint8Array | null | undefined): number {
  if (key === null || key === undefined) return crc32(value)
  return crc32(value, Math.imul(crc32(key, KEYED), CHAIN_FACTOR) >>> 0)
}

/** Extends the hash of an exported record by its other parts. Headers count by their content, since a producer encodes them again. */
export function exportedHash(
  hash: number,
  timestamp: number,
  isTombstone: boolean,
  headers: readonly HeaderEntry[] | undefined,
): number {
  return crc32(`${timestamp} ${isTombstone} ${headers && toJson(headers)}`, hash)
}

/** The chain after one more record. For a given chain before, different hashes give different chains. */
export function chainNext(chain: number, hash: number): number {
  return Math.imul(((chain << 5) | (chain >>> 27)) ^ hash, CHAIN_FACTOR) >>> 0
}

export interface ContentCheck {
  records: number
  /** Of values and keys. */
  bytes: number
  /** Sum of the hashes, modulo 2^32. */
  sum: number
}

export const emptyContent = (): ContentCheck => ({ records: 0, bytes: 0, sum: 0 })

export function addRecord(content: ContentCheck, bytes: number, hash: number): void {
  content.records++
  content.bytes += bytes
  content.sum = (content.sum + hash) >>> 0
}

export function addContent(content: ContentCheck, other: ContentCheck): void {
  content.records += other.records
  content.bytes += other.bytes
  content.sum = (content.sum + other.sum) >>> 0
}

/** What is left without a part of it. */
export function contentWithout(content: ContentCheck, part: ContentCheck): ContentCheck {
  return {
    records: content.records - part.records,
    bytes: content.bytes - part.bytes,
    sum: (content.sum - part.sum) >>> 0,
  }
}

export function isSameContent(left: ContentCheck, right: ContentCheck): boolean {
  return left.records === right.records && left.bytes === right.bytes && left.sum === right.sum
}

/** Records of one producer in one partition, in order and without a gap in their sequences. */
export interface Chain {
  partition: number
  producerId: number
  /** The sequence of the first record. */
  first: number
  records: number
  chain: number
}
