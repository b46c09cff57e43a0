import { isDiskFull } from '../../errors.js'
import { inflateSegment } from '../../segment/compress-segment.js'
import { type Behind, classifyDamage, decideRecovery } from '../../segment/recovery.js'
import type { ScanResult } from '../../segment/scan.js'
import { isImmutable } from '../../segment/segment-file.js'
import { segmentFileName } from '../../segment/segment-name.js'
import { Aside } from './aside.js'
import { corrupt, dropFrom, type SegmentInHand, witnessBehind } from './recovered-segment.js'

/** Cuts the segment at its damage, with all that follows it, or throws where the mode forbids it. */
export function cutTornTail(segment: SegmentInHand, scan: ScanResult): void {
  const { mode, result, place, name, file } = segment
  const { position, offsetNext, damage, later } = scan
  const behind = classifyDamage(offsetNext, later, witnessBehind(segment))
  if (decideRecovery(mode, behind) !== 'cut') {
    const lost =
      later.batchCount > 0 ? `, ${later.batchCount} whole batches follow from byte ${later.positionFirst}` : ''
    const proof = behind === 'acknowledged' ? ', and the damaged records had been acknowledged' : ''
    throw corrupt(
      name,
      position,
      offsetNext,
      `is damaged at byte ${position} of ${file.size()} (offset ${offsetNext}, ${damage?.reason})${lost}${proof}`,
    )
  }
  keepIfPrecious(segment, behind)
  dropFrom(segment, place + 1)
  result.cutBytes += Math.max(file.size() - position, 0)
  makeRaw(segment, position)
  segment.file.truncate(position)
}

/** Before mode `tail` cuts off what had been acknowledged. On a full disk there is no copy: the user's word counts more. */
function keepIfPrecious(segment: SegmentInHand, behind: Behind): void {
  const { options, result, base } = segment
  segment.isPrecious ||= behind === 'acknowledged'
  if (!segment.isPrecious || options.isKept) return
  const aside = new Aside(options.fs, options.directory, options.nowMs)
  try {
    aside.copy(segmentFileName(base))
  } catch (error) {
    if (!isDiskFull(error)) throw error
  }
  result.kept.push(...aside.files)
}

/** A compressed file or a stub is read as it is, but cannot be cut or gone on with: the raw one takes its place. */
export function makeRaw(segment: SegmentInHand, rawBytes?: number): void {
  const { options, base, name, file } = segment
  if (!isImmutable(file)) return
  // Windows replaces no open file. If the next steps fail, the caller closes it again, which does nothing.
  file.close()
  inflateSegment(options.fs, options.directory, base, rawBytes)
  segment.file = options.fs.open(name, 'write')
}
