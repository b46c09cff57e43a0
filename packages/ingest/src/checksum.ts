import { crc32 } from 'node:zlib'
import { toJson } from '@walrus-log/core'
import type { HeaderEntry } from './export-parts.js'

// Two checksums over the same records. The content check is independent of order, so it can be computed from the source before partitions
// are assigned. The chain depends on order, and is kept per producer and partition.

/** Distinguishes an empty key from no key. */
const KEYED = 1

/** Any odd number works; this one has well-mixed bits. */
const CHAIN_FACTOR = 0x9e3779b1

/** A 32-bit hash of a record. Moving a byte from the key to the value changes it. */
export function recordHash(value: Uint8Array, key: string | Uint8Array | null | undefined): number {
  if (key === null || key === undefined) return crc32(value)
  return crc32(value, Math.imul(crc32(key, KEYED), CHAIN_FACTOR) >>> 0)
}

/** Adds an exported record's other fields to its hash. Headers are hashed by content, since the producer re-encodes them. */
export function exportedHash(
  hash: number,
  timestamp: number,
  isTombstone: boolean,
  headers: readonly HeaderEntry[] | undefined,
): number {
  return crc32(`${timestamp} ${isTombstone} ${headers && toJson(headers)}`, hash)
}

/** Adds a record's hash to a chain checksum. For a given `chain`, different hashes give different results. */
export function chainNext(chain: number, hash: number): number {
  return Math.imul(((chain << 5) | (chain >>> 27)) ^ hash, CHAIN_FACTOR) >>> 0
}

export interface ContentCheck {
  records: number
  /** The size of the values and keys. */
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
export interface RecordChain {
  partition: number
  producerId: number
  /** The sequence of the first record. */
  first: number
  records: number
  chain: number
  /** Earlier values of `chain`; see `mark`. Only the records that this run has sent have them. */
  marks?: Uint32Array
}

const MARKS_PER_LEVEL = 512
const MARK_SPACING = 16
/** Enough for 2^45 records. */
const MARK_LEVELS = 10

/**
 * Stores the chain's current value, so that its end can be verified after retention has removed its beginning. Level `n` is a ring of the
 * values after every 16^n-th record, so the memory is constant and recent records have the densest marks.
 */
export function mark(chain: RecordChain): void {
  chain.marks ??= new Uint32Array(MARK_LEVELS * MARKS_PER_LEVEL)
  for (let level = 0, count = chain.records; ; level++, count /= MARK_SPACING) {
    chain.marks[level * MARKS_PER_LEVEL + (count % MARKS_PER_LEVEL)] = chain.chain
    if (count % MARK_SPACING !== 0) return
  }
}

/** A part of a chain that runs to its end. `start` is the chain's value before the part's first record. */
export interface ChainTail extends RecordChain {
  start: number
}

/**
 * The part of a chain that can be verified if the records before `sequence` are gone: all of up to 511 remaining records, and about 97 % or
 * more of a larger number. Undefined if there is no such part.
 */
export function tailOf({ marks, ...chain }: RecordChain, sequence: number): ChainTail | undefined {
  const gone = sequence - chain.first
  if (gone <= 0) return { ...chain, start: 0 }
  if (gone >= chain.records || marks === undefined) return undefined
  for (let level = 0, step = 1; ; level++, step *= MARK_SPACING) {
    const count = Math.ceil(gone / step)
    if (Math.floor(chain.records / step) - count >= MARKS_PER_LEVEL) continue
    const start = marks[level * MARKS_PER_LEVEL + (count % MARKS_PER_LEVEL)]
    return { ...chain, first: chain.first + count * step, records: chain.records - count * step, start }
  }
}
