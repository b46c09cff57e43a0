import path from 'node:path'
import { systemErrorCode, WalrusError } from '../../errors.js'
import {
  batchBaseOffset,
  batchProducerEpoch,
  batchProducerId,
  batchRecordCount,
  batchSequenceFirst,
  isBatchOfNamed,
} from '../../format/batch.js'
import type { SegmentGap } from '../../format/gaps-file.js'
import { SEGMENT_HEADER_BYTES } from '../../format/layout.js'
import { encodeProducers } from '../../format/producers-file.js'
import type { Region } from '../../format/region.js'
import { identifySegment, loadSegmentId } from '../../segment/gaps.js'
import type { RecoveryMode } from '../../segment/recovery.js'
import { openSegmentFile } from '../../segment/segment-file.js'
import { indexFileName, producersFileName, segmentFileName } from '../../segment/segment-name.js'
import { walkHeaders } from '../../segment/walk.js'
import type { FileSystem, OpenFile } from '../../storage/file-system.js'
import { publishFile } from '../../storage/publish-file.js'
import { ProducerTable } from './idempotence.js'
import { ID_LOST, loadProducers } from './producer-file.js'

export interface ProducerRecoveryOptions {
  fs: FileSystem
  directory: string
  mode: RecoveryMode
  /** All segments in the directory, ascending, forgotten ones as well; all but `openBase` take no writes. */
  bases: readonly number[]
  openBase: number | undefined
  offsetNext: number
  /** Set if records are acknowledged before they are synced: the partition's first offset. */
  unsyncedFirst?: number | undefined
  /** Batches from here on may have to be named to who sent them: all of them are remembered. */
  offsetRemembered: number
  /** No idempotent producer has written below this offset; undefined: none has ever been opened. */
  since: number | undefined
}

export interface RecoveredProducers {
  table: ProducerTable
  /** What names wrote before the first segment is not known: a repeat of it may be taken for something new. */
  isIncomplete: boolean
}

/** A segment, by its base offset, and where it ends. */
interface SegmentSpan {
  base: number
  offsetEnd: number
}

/**
 * Finds out how far each idempotent producer came: from the last `.producers` file that can be believed, and the headers of all
 * later batches. Normally that is the file of the last sealed segment, so no sealed data is read.
 */
export function recoverProducers(options: ProducerRecoveryOptions): RecoveredProducers {
  const { fs, directory, bases, openBase, offsetNext, since } = options
  const table = new ProducerTable(since !== undefined)
  const sealedCount = openBase === undefined ? bases.length : bases.length - 1
  const beginOf = (place: number): number => bases[place] ?? offsetNext
  let place = sealedCount
  let producers = loadProducers(fs, directory, beginOf(place))
  if (producers === undefined && since === undefined) return { table, isIncomplete: false }
  while (producers === undefined && place > 0 && beginOf(place) > since!) {
    place--
    producers = loadProducers(fs, directory, beginOf(place))
  }
  if (producers !== undefined) table.restore(producers)
  // What was trimmed away cannot be read again, and only a file of producers still knew of it.
  const isIncomplete = producers === undefined && beginOf(place) > since!
  if (isIncomplete && bases.length > 0) refuseIncomplete(options)
  for (; place < bases.length; place++) {
    const segment = { base: bases[place], offsetEnd: beginOf(place + 1) }
    addBatches(mayHaveLostPages(options, segment) ? { ...options, mode: 'tail' } : options, segment, table)
    if (place < sealedCount) keep(options, segment, table)
  }
  return { table, isIncomplete }
}

/** A segment that was trimmed before it was sealed has never been synced, so a power failure may have taken any part of it. */
function mayHaveLostPages(
  { fs, directory, unsyncedFirst = -1 }: ProducerRecoveryOptions,
  segment: SegmentSpan,
): boolean {
  return segment.offsetEnd <= unsyncedFirst && !fs.exists(path.join(directory, indexFileName(segment.base)))
}

/** Notes a batch that is staged or found; batches without an idempotent producer are nothing to it. */
export function noteBatch(table: ProducerTable, region: Region, at: number, acknowledgedOffset: number): void {
  table.add(
    batchProducerId(region, at),
    batchProducerEpoch(region, at),
    batchSequenceFirst(region, at),
    batchRecordCount(region, at),
    batchBaseOffset(region, at),
    acknowledgedOffset,
  )
}

/** The `.producers` file of a segment that ends here; undefined if there is nothing to keep. */
export function snapshotProducers(
  table: ProducerTable,
  segment: { segmentId: number; baseOffset: number; offsetEnd: number },
): Uint8Array | undefined {
  return table.isUsed ? encodeProducers({ ...segment, producers: table.states() }) : undefined
}

function addBatches(
  { fs, directory, mode, offsetRemembered }: ProducerRecoveryOptions,
  segment: SegmentSpan,
  table: ProducerTable,
) {
  const name = path.join(directory, segmentFileName(segment.base))
  const file = openSegmentFile(fs, name, 'read')
  try {
    // Records after a gap were sent too, and would otherwise be accepted a second time. In mode `strict`, only
    // accepted gaps are passed over, because other missing records may have been the last ones of a name.
    const identity = identifySegment(fs, directory, segment.base, file, { name, skip: mode !== 'strict' })
    const reached = walkBetween(file, segment, identity?.gaps ?? [], (region, at) => {
      if (isBatchOfNamed(region, at)) noteBatch(table, region, at, offsetRemembered)
    })
    if (reached >= segment.offsetEnd || mode !== 'strict') return
    throw new WalrusError(
      'SEGMENT_CORRUPT',
      `${name} is damaged at offset ${reached}, so the last sequences of its idempotent producers are unknown; restore it from a backup, or save a copy and open with recovery: 'tail'`,
      { file: name, offset: reached },
    )
  } finally {
    file.close()
  }
}

/** Walks over a segment's headers, leaping its gaps. Returns the offset that it came to, as `walkHeaders` does. */
function walkBetween(
  file: OpenFile,
  { base, offsetEnd }: SegmentSpan,
  gaps: readonly SegmentGap[],
  onBatch: (region: Region, at: number) => void,
): number {
  let [offset, position] = [base, SEGMENT_HEADER_BYTES]
  for (const { offsetFrom, offsetTo, positionTo } of gaps) {
    const reached = walkHeaders(file, offset, offsetFrom, onBatch, position)
    if (reached < offsetFrom) return reached
    offset = offsetTo
    position = positionTo
  }
  return walkHeaders(file, offset, offsetEnd, onBatch, position)
}

/** Spares the next open the reading. A disk that has no room for it is no reason not to open. */
function keep(
  { fs, directory }: ProducerRecoveryOptions,
  { base, offsetEnd }: SegmentSpan,
  table: ProducerTable,
): void {
  const segmentId = loadSegmentId(fs, directory, base) ?? ID_LOST
  const bytes = snapshotProducers(table, { segmentId, baseOffset: base, offsetEnd })
  if (bytes === undefined) return
  try {
    publishFile(fs, directory, producersFileName(base), bytes)
  } catch (error) {
    if (!['ENOSPC', 'EDQUOT'].includes(systemErrorCode(error))) throw error
  }
}

function refuseIncomplete({ directory, mode, bases }: ProducerRecoveryOptions): void {
  if (mode !== 'strict') return
  const file = path.join(directory, producersFileName(bases[0]))
  throw new WalrusError(
    'SEGMENT_CORRUPT',
    `${directory} has no valid .producers file, and the records needed to rebuild it are trimmed, so the last sequences of idempotent producers are unknown; restore the file from a backup, or open with recovery: 'tail', which continues without it and may store resent records twice`,
    { file, position: 0 },
  )
}
