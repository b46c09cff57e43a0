import { type Clock, invalidOption } from '@walrus-log/core'
import { encodeKey } from '../values/codec.js'

/**
 * Chooses a record's partition: the producer's `fixed` partition if it has one, otherwise by key, otherwise round-robin. In the last case
 * the caller moves on to the next partition if the lane is full.
 */
export function choosePartition(
  key: Uint8Array | undefined,
  partitions: number,
  fixed: number | undefined,
  inTurn: number,
): number {
  if (fixed !== undefined) return fixed
  return key === undefined ? inTurn : partitionOfKey(key, partitions)
}

/** Where a rotation begins. If it were always 0, short-lived processes would append all their records there. */
export function randomPartition(machine: Pick<Clock, 'random'>, partitions: number): number {
  return partitions === 1 ? 0 : Math.floor(machine.random() * partitions)
}

export function partitionAfter(partition: number, partitions: number): number {
  return partition + 1 === partitions ? 0 : partition + 1
}

/**
 * MurmurHash2 of `bytes` with Kafka's seed, as a signed 32-bit number: the same key goes to the same partition number as
 * with Kafka's Java client. Algorithm: Austin Appleby's MurmurHash2; seed and use as in Apache Kafka's `Utils.murmur2`.
 */
export function murmur2(bytes: Uint8Array): number {
  const { length } = bytes
  const m = 0x5bd1e995
  let hash = 0x9747b28c ^ length
  let at = 0
  for (; at + 4 <= length; at += 4) {
    let word = bytes[at] | (bytes[at + 1] << 8) | (bytes[at + 2] << 16) | (bytes[at + 3] << 24)
    word = Math.imul(word, m)
    word ^= word >>> 24
    word = Math.imul(word, m)
    hash = Math.imul(hash, m) ^ word
  }
  const left = length - at
  if (left === 3) hash ^= bytes[at + 2] << 16
  if (left >= 2) hash ^= bytes[at + 1] << 8
  if (left >= 1) hash = Math.imul(hash ^ bytes[at], m)
  hash ^= hash >>> 13
  hash = Math.imul(hash, m)
  return hash ^ (hash >>> 15)
}

/** The partition that a key maps to. A string is encoded as UTF-8, as in `append`. Throws `INVALID_ARGUMENT` for an invalid key or partition count. */
export function partitionOfKey(key: string | Uint8Array, partitions: number): number {
  const bytes = encodeKey(key)
  if (bytes === undefined) throw invalidOption('key', 'a string or a Uint8Array', key)
  if (!Number.isSafeInteger(partitions) || partitions < 1) {
    throw invalidOption('partitions', 'a positive integer', partitions)
  }
  return (murmur2(bytes) & 0x7fff_ffff) % partitions
}
