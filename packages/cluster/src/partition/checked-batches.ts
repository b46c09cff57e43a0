import { batchBaseOffset, batchLength, batchRecordCount, checkBatch, isBatchOfNamed, Region } from '@walrus-log/core'

/** Batches begin at multiples of this, and are as long. */
const ALIGNMENT = 8

/** The bytes themselves where they are aligned, and else a copy. Undefined where no batches have that length. */
function regionOf(bytes: Uint8Array): Region | undefined {
  if (bytes.length % ALIGNMENT !== 0) return undefined
  const { buffer, byteOffset } = bytes.byteOffset % ALIGNMENT === 0 ? bytes : new Uint8Array(bytes)
  return new Region(buffer, byteOffset, bytes.length)
}

/**
 * Bytes that came from elsewhere, as a region in which batches can be stamped, which may change `bytes` too. Undefined where they are not whole
 * batches, one behind the other, whose stamps go on from `offset`.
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

/** The same for so many batches of producers, which have no offsets yet: a region for each. */
export function submittedBatches(bytes: Uint8Array, count: number): Region[] | undefined {
  const all = regionOf(bytes)
  if (all === undefined) return undefined
  const regions: Region[] = []
  for (let at = 0; at < bytes.length; at += batchLength(all, at)) {
    if (checkBatch(all, at, bytes.length - at) !== 'sound') return undefined
    if (batchBaseOffset(all, at) !== 0 || !isBatchOfNamed(all, at)) return undefined
    regions.push(count === 1 ? all : new Region(all.u8.buffer, all.u8.byteOffset + at, batchLength(all, at)))
  }
  return regions.length === count ? regions : undefined
}
