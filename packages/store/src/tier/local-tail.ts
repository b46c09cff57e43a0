// Reads the part of a leader's files that is not in the bucket yet, while the replica writes them. Throws `ENOENT` if a segment is removed.

import path from 'node:path'
import {
  assert,
  batchBaseOffset,
  batchKeptCount,
  batchLength,
  batchRecordCount,
  batchTimestampMax,
  CODEC_NUMBERS,
  decideRetention,
  encodeProducers,
  type FileSystem,
  fileBytes,
  fillerFrom,
  isBatchOfNamed,
  loadIndex,
  noteBatch,
  ProducerTable,
  producersAt,
  Region,
  type Retention,
  SEGMENT_HEADER_BYTES,
  SegmentReader,
  SegmentTimes,
  type StoredProducer,
  segmentBases,
  segmentFileName,
  trimCommand,
  WalrusError,
} from '@walrus-log/core'
import { encodeBlock, type RecordsHead, type TierBlock } from './object-format.js'
import type { LocalTail, TailSurvey, UploadRequest } from './types.js'

export function surveyTail(fs: FileSystem, tail: LocalTail, localRetention: Retention | undefined): TailSurvey {
  const { directory, open, from, times } = tail
  const bases = segmentBases(fs.list(directory))
  const plan = localRetention && decideRetention(fs, directory, open, localRetention, times)
  const survey: TailSurvey = {
    bytes: open.position,
    storedBytes: open.position,
    segments: 1,
    lag: undefined,
    isCommitting: bases.some((base) => base > open.baseOffset),
    localFirst: plan?.offsetFirst ?? 0,
    dueMs: plan?.dueMs,
  }
  let isFirst = true
  for (const [at, base] of bases.entries()) {
    if (base >= open.baseOffset || bases[at + 1] <= from) continue
    const index = loadIndex(fs, directory, base)
    if (index !== undefined) {
      const bytes = index.dataBytes - (base < from ? positionOf(fs, directory, from) : SEGMENT_HEADER_BYTES)
      const fraction = bytes / index.dataBytes
      survey.bytes += bytes
      survey.storedBytes += Math.round(fraction * fileBytes(fs, path.join(directory, segmentFileName(base))))
      survey.segments++
      if (isFirst) survey.lag = { bytes: 0, sinceMs: new SegmentTimes(fs, directory, bases, times).sealedMs(index) }
      if (survey.lag !== undefined) survey.lag.bytes += bytes
    }
    isFirst = false
  }
  return survey
}

/** The position of `offset` in its segment. The result is only as precise as the segment's index. */
function positionOf(fs: FileSystem, directory: string, offset: number): number {
  const reader = new SegmentReader(fs, directory)
  try {
    return reader.locate(offset).position
  } finally {
    reader.close()
  }
}

export interface TailSlice {
  first: number
  next: number
  latestMs: number
  head: RecordsHead
  /** The data after the head. */
  parts: Uint8Array[]
  /** The producer table at offset `next`, which is needed to read the following slice. */
  producers: readonly StoredProducer[]
}

export interface SliceLimits {
  objectBytes: number
  /** The read buffer, whose length determines the block size. */
  window: Region
}

/**
 * Reads and verifies batches, starting with the one that contains `from`, up to `objectBytes` or the end of their segment, which must be
 * sealed and committed. `known` holds the producers at `from`, which avoids a scan from the start of the segment.
 */
export function readSlice(
  fs: FileSystem,
  request: UploadRequest,
  limits: SliceLimits,
  known: readonly StoredProducer[] | undefined,
): TailSlice {
  const { directory, open, from, times, compression = 'none' } = request
  const bases = segmentBases(fs.list(directory))
  const index = loadIndex(fs, directory, bases.findLast((base) => base <= from) ?? from)
  if (index === undefined || index.baseOffset >= open.baseOffset)
    throw missing(`${directory} has no sealed segment with offset ${from}`)
  const codec = compression === 'none' ? 0 : CODEC_NUMBERS[compression]
  const blocks: TierBlock[] = []
  const parts: Uint8Array[] = []
  const table = new ProducerTable()
  let [first, next, bytes] = [from, from, 0]
  let producers: readonly StoredProducer[] = []
  for (const region of piecesOf(fs, directory, from, index.baseOffset + index.recordCount, limits.window)) {
    if (blocks.length === 0) {
      first = batchBaseOffset(region, 0)
      // At a segment's start, prefer the replica's own table, because only the replica expires idle unnamed producers.
      const found =
        first === index.baseOffset
          ? (producersAt(fs, directory, first) ?? known)
          : (known ?? producersAt(fs, directory, first))
      if (found === undefined) throw missing(`${directory} has no intact .producers file for offset ${first}`)
      table.restore(found)
      producers = table.states()
    }
    let timestampMax = Number.MIN_SAFE_INTEGER
    for (let at = 0; at < region.byteLength; at += batchLength(region, at)) {
      next = batchBaseOffset(region, at) + batchRecordCount(region, at)
      timestampMax = Math.max(timestampMax, batchTimestampMax(region, at))
      if (isBatchOfNamed(region, at)) noteBatch(table, region, at, next)
    }
    const part = encodeBlock(region.u8, codec)
    parts.push(part)
    blocks.push({ next, bytes: region.byteLength, storedBytes: part.length, timestampMax })
    bytes += region.byteLength
    if (bytes >= limits.objectBytes) break
  }
  const encoded = encodeProducers({ segmentId: 0, baseOffset: 0, offsetEnd: first, producers })
  return {
    first,
    next,
    latestMs: new SegmentTimes(fs, directory, bases, times).latestMs(index),
    head: { codec, blocks, producersBytes: encoded.length },
    parts: [...parts, encoded],
    producers: table.states(),
  }
}

/** Yields runs of complete batches. Each is valid until the next one is requested. */
function* piecesOf(fs: FileSystem, directory: string, from: number, end: number, given: Region): Generator<Region> {
  const reader = new SegmentReader(fs, directory)
  let window = given
  try {
    for (let position = reader.locate(from); position.offset < end;) {
      const fill = reader.fill(position, window, end, true)
      if (fill.gap !== undefined) {
        const message = `${directory} lacks offsets ${fill.gap.from} to ${fill.gap.to - 1}, which a repair has skipped, so its uploads wait; start a node that has another replica, or else discard all records up to that point, also in the store, with '${trimCommand(directory, fill.gap.to)}'`
        throw new WalrusError('SEGMENT_CORRUPT', message, { offset: fill.gap.from })
      }
      position = fill.next
      if (fill.bytesNeeded !== undefined) window = Region.allocate(fill.bytesNeeded)
      else assert(fill.bytes > 0, 'a sealed segment has its batches')
      if (fill.bytes === 0 || position.offset <= from) continue
      let at = 0
      while (batchBaseOffset(window, at) + batchRecordCount(window, at) <= from) at += batchLength(window, at)
      // Split an empty batch that spans `from`. If the topic was once compacted, its replicas may have merged empty batches differently.
      if (batchBaseOffset(window, at) < from && batchKeptCount(window, at) === 0) {
        yield new Region(fillerFrom(window, at, from).buffer)
        at += batchLength(window, at)
      }
      if (at < fill.bytes) yield new Region(window.u8.buffer, at, fill.bytes - at)
      window = given
    }
  } finally {
    reader.close()
  }
}

/** This usually means that the replica has just changed its files. The uploader reports the error if it persists. */
const missing = (message: string): Error => Object.assign(new Error(message), { code: 'ENOENT' })
