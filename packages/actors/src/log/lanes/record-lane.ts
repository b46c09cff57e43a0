import {
  BATCH_EPOCH_AT,
  BATCH_HEADER_BYTES,
  BATCH_LENGTH_AT,
  BATCH_MAGIC_AT,
  BATCH_RECORD_COUNT_AT,
  type Region,
} from '@walrus-log/core'
import type { LaneFraming } from '../../runtime/lanes/layout.js'

/** A record lane's entries are batches in their on-disk form, or references to batches that are too large for it. */
export const RECORD_FRAMING: LaneFraming = { frameAt: BATCH_LENGTH_AT, entryBytesMin: BATCH_HEADER_BYTES }

/** Marks an entry that refers to a batch stored outside the lane. */
export const KIND_REFERENCE = 0x5245_4621

/** Replaces the position in a reference entry if the batch has its own buffer; see `large-batches.ts`. */
export const OWN_MEMORY = 0xffff_ffff

const REFERENCE_AT = BATCH_RECORD_COUNT_AT

/** Writes a 96-byte reference entry at `at`. It points to the closed batch at `batchAt`, which has `length` bytes. */
export function writeReference(region: Region, at: number, batchAt: number, length: number): void {
  region.u32[(at + BATCH_LENGTH_AT) >>> 2] = BATCH_HEADER_BYTES
  region.u32[(at + BATCH_MAGIC_AT) >>> 2] = KIND_REFERENCE
  region.u32[(at + REFERENCE_AT) >>> 2] = batchAt
  region.u32[(at + REFERENCE_AT + 4) >>> 2] = length
}

/** Stands in for the lease epoch until the writer stamps the batch. No lease has this epoch. */
const MAY_SKIP = 0xffff_ffff

export function allowSkip(region: Region, at: number): void {
  region.u32[(at + BATCH_EPOCH_AT) >>> 2] = MAY_SKIP
}

/**
 * Whether a batch that another process has forwarded may leave a gap in the sequences of its unnamed producer, because all of that
 * producer's earlier batches are settled. They may have failed, or the partition may have forgotten the producer.
 */
export const maySkip = (region: Region, at: number): boolean => region.u32[(at + BATCH_EPOCH_AT) >>> 2] === MAY_SKIP

export const referencedAt = (region: Region, at: number): number => region.u32[(at + REFERENCE_AT) >>> 2]
export const referencedBytes = (region: Region, at: number): number => region.u32[(at + REFERENCE_AT + 4) >>> 2]
