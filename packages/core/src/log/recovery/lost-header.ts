import { BATCH_HEADER_BYTES, RECORD_HEADER_BYTES, SEGMENT_HEADER_BYTES } from '../../format/layout.js'
import type { SegmentHeader } from '../../format/segment-header.js'
import { headerGap, unlessDamaged } from '../../segment/gaps.js'
import { type AfterDamage, classifyDamage, decideRecovery } from '../../segment/recovery.js'
import { contentEnd, findBatches, findSegmentId } from '../../segment/scan.js'
import { loadIndex } from '../../segment/seal.js'
import {
  corrupt,
  knownEndOffset,
  type RecoveringSegment,
  type SegmentToRead,
  witnessAfter,
} from './recovered-segment.js'

/** The unit that a disk writes atomically. */
const SECTOR_BYTES = 512

/**
 * Handles a segment without a valid header. Returns undefined if the segment should be removed, as after a torn creation. In mode
 * `skip`, returns how to read it without the header. Throws if the mode allows neither.
 */
export function decideHeaderless(segment: RecoveringSegment): SegmentToRead | undefined {
  const { options, base, name, file } = segment
  const own = findBatches(file, undefined, base)
  const later = witnessAfter(segment)
  const isProven = hasFirstBatch(segment) || segment.offsetEnd > base
  const kind: AfterDamage = isProven ? 'acknowledged' : classifyDamage(base, own, later)
  segment.mustPreserve ||= kind === 'acknowledged'
  switch (decideRecovery(segment.mode, kind)) {
    case 'cut':
      return undefined
    case 'refuse':
      throw corrupt(name, 0, base, 'has no valid segment header')
    case 'keep-and-skip': {
      const { fs, directory } = options
      const index = unlessDamaged(true, () => loadIndex(fs, directory, base))
      const segmentId = index?.segmentId ?? findSegmentId(file, base)
      // With no intact batch and no known end, skip every offset that the file could have held, so that none is reused.
      if (segmentId === undefined && knownEndOffset(segment) === undefined)
        segment.offsetEnd = base + recordsAtMost(segment)
      return withoutHeader(segment, segmentId ?? NO_SEGMENT_ID)
    }
  }
}

/** No real segment has this id. */
const NO_SEGMENT_ID = 0

/** Synthesizes a header, and a gap that covers it, for a segment whose own header is lost. */
export function withoutHeader({ options, base }: RecoveringSegment, segmentId: number): SegmentToRead {
  const header: SegmentHeader = {
    segmentId,
    baseOffset: base,
    leaseEpoch: 0,
    createdMs: 0,
    acknowledgedOffset: 0,
    partition: options.partition,
  }
  return { header, gaps: [headerGap(base)] }
}

/** Whether the header's sector holds any bytes of a first batch. If so, the missing header is not just a torn creation. */
function hasFirstBatch({ file }: RecoveringSegment): boolean {
  const sector = new Uint8Array(SECTOR_BYTES)
  const length = file.read(sector, 0, sector.length, 0)
  return sector.subarray(SEGMENT_HEADER_BYTES, length).some((byte) => byte !== 0)
}

function recordsAtMost({ file }: RecoveringSegment): number {
  const bytes = contentEnd(file) - SEGMENT_HEADER_BYTES - BATCH_HEADER_BYTES
  return Math.max(Math.ceil(bytes / RECORD_HEADER_BYTES), 1)
}
