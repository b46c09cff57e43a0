import {
  areRecordsWellFormed,
  batchBaseOffset,
  batchLength,
  batchRecordCount,
  checkBatch,
  isBatchOfNamed,
  Region,
} from '@walrus-log/core'

/** Every batch's position and length is a multiple of this. */
const ALIGNMENT = 8

/** Wraps the bytes, copying them if they are unaligned. Undefined if their length is not a multiple of `ALIGNMENT`. */
function regionOf(bytes: Uint8Array): Region | undefined {
  if (bytes.length % ALIGNMENT !== 0) return undefined
  // Small copies come from Node's buffer pool, whose slices are aligned.
  const { buffer, byteOffset } = bytes.byteOffset % ALIGNMENT === 0 ? bytes : Buffer.from(bytes)
  return new Region(buffer, byteOffset, bytes.length)
}

/**
 * Validates received bytes, and returns a region for stamping their batches, which may also modify `bytes`. Undefined unless the bytes are
 * intact batches with consecutive offsets starting at `offset`.
 */
export function checkBatches(bytes: Uint8Array, offset: number): Region | undefined {
  const region = regionOf(bytes)
  if (region === undefined) return undefined
  let next = offset
  for (let at = 0; at < bytes.length; at += batchLength(region, at)) {
    if (checkBatch(region, at, bytes.length - at) !== 'sound' || batchBaseOffset(region, at) !== next) return undefined
    next += batchRecordCount(region, at)
  }
  return region
}

/**
 * Like `checkBatches`, for producers' batches (exactly `count`, if given), which have no offsets yet. Every record enters a partition here,
 * so record lengths are checked too. `checkBatches` must not check them: a replica has to accept whatever an earlier version's leader
 * stored. `QUEUE_PRODUCER_ID` is outside the range of producers, so no client can submit a queue's entry.
 */
export function submittedBatches(bytes: Uint8Array, count?: number, isEntry = false): Region | undefined {
  const region = regionOf(bytes)
  if (region === undefined) return undefined
  let found = 0
  for (let at = 0; at < bytes.length; at += batchLength(region, at), found++) {
    if (checkBatch(region, at, bytes.length - at) !== 'sound') return undefined
    if (batchBaseOffset(region, at) !== 0 || !(isEntry || isBatchOfNamed(region, at))) return undefined
    if (!areRecordsWellFormed(region, at)) return undefined
  }
  return found === (count ?? found) ? region : undefined
}
