import path from 'node:path'
import { isDiskFull, WalrusError } from '../../errors.js'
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
import { PARKED_BYTES_MAX } from '../../format/parked-producers.js'
import { encodeProducers, type StoredProducer } from '../../format/producers-file.js'
import type { Region } from '../../format/region.js'
import { identifySegment, loadSegmentId } from '../../segment/gaps.js'
import type { RecoveryMode } from '../../segment/recovery.js'
import { openSegmentFile } from '../../segment/segment-file.js'
import { indexFileName, producersFileName, segmentFileName } from '../../segment/segment-name.js'
import { walkHeaders } from '../../segment/walk.js'
import type { FileSystem, OpenFile } from '../../storage/file-system.js'
import { publishFile } from '../../storage/publish-file.js'
import { loadParked, parkProducers } from '../state-file.js'
import { ProducerTable } from './idempotence.js'
import { isKafkaProducer } from './kafka-producers.js'
import { ID_LOST, loadProducers, parkedProducers } from './producer-file.js'

export interface ProducerRecoveryOptions {
  fs: FileSystem
  directory: string
  mode: RecoveryMode
  /** The base offsets of all segments in ascending order, including trimmed ones. Only `openBase` accepts writes. */
  bases: readonly number[]
  openBase: number | undefined
  offsetNext: number
  /** The partition's first offset. Set only if records are acknowledged before they are synced. */
  unsyncedFirst?: number | undefined
  /** All batches from this offset on are retained in the table, because their senders may still need their offsets. */
  offsetRemembered: number
  /** No idempotent producer has written below this offset. Undefined if none has ever been opened. */
  since: number | undefined
}

export interface RecoveredProducers {
  table: ProducerTable
  /** Whether the producers' state before the first segment is unknown, so that a retry may be stored twice. */
  isIncomplete: boolean
}

interface SegmentSpan {
  base: number
  offsetEnd: number
}

/**
 * Rebuilds the idempotent producers' state from the last valid `.producers` file and the headers of all later batches.
 * That file normally belongs to the last sealed segment, so no sealed data is read.
 */
export function recoverProducers(options: ProducerRecoveryOptions): RecoveredProducers {
  const { fs, directory, bases, openBase, offsetNext, since } = options
  const table = new ProducerTable(since !== undefined)
  const sealedCount = openBase === undefined ? bases.length : bases.length - 1
  const beginOf = (index: number): number => bases[index] ?? offsetNext
  const producersAt = (offset: number): readonly StoredProducer[] | undefined =>
    loadProducers(fs, directory, offset) ?? parkedProducers(fs, directory, offset, since)
  let index = sealedCount
  let producers = producersAt(beginOf(index))
  if (producers === undefined && since === undefined) return { table, isIncomplete: false }
  while (producers === undefined && index > 0 && beginOf(index) > since!) {
    index--
    producers = producersAt(beginOf(index))
  }
  if (producers !== undefined) table.restore(producers)
  // Trimmed records cannot be rescanned, so without a snapshot their producers' state is lost.
  const isIncomplete = producers === undefined && beginOf(index) > since!
  if (isIncomplete && bases.length > 0) refuseIncomplete(options)
  for (; index < bases.length; index++) {
    const segment = { base: bases[index], offsetEnd: beginOf(index + 1) }
    addBatches(mayHaveLostPages(options, segment) ? { ...options, mode: 'tail' } : options, segment, table)
    if (index < sealedCount) saveSnapshot(options, segment, table)
  }
  return { table, isIncomplete }
}

/** A segment that was trimmed before it was sealed has never been synced, so a power failure may have lost any part of it. */
function mayHaveLostPages(
  { fs, directory, unsyncedFirst = -1 }: ProducerRecoveryOptions,
  segment: SegmentSpan,
): boolean {
  return segment.offsetEnd <= unsyncedFirst && !fs.exists(path.join(directory, indexFileName(segment.base)))
}

/** Adds a staged or recovered batch of an idempotent producer to the table. */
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

/** Encodes a segment's `.producers` file. Returns undefined if no idempotent producer was ever opened. */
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
    // Also record the batches after a gap, or their retries would be stored twice. Mode `strict` skips only known gaps, because any other
    // missing records may have been a producer's last ones.
    const identity = identifySegment(fs, directory, segment.base, file, { name, skip: mode !== 'strict' })
    const reached = walkBetween(file, segment, identity?.gaps ?? [], (region, at) => {
      if (isBatchOfNamed(region, at)) noteBatch(table, region, at, offsetRemembered)
    })
    if (reached >= segment.offsetEnd || mode !== 'strict') return
    throw new WalrusError(
      'SEGMENT_CORRUPT',
      `${name} is damaged at offset ${reached}, so the last sequences of its idempotent producers are unknown; restore it from a backup, or save a copy and open with recovery: 'truncate'`,
      { file: name, offset: reached },
    )
  } finally {
    file.close()
  }
}

/** Walks a segment's batch headers, skipping its gaps. Returns the offset reached, like `walkHeaders`. */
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

/** Writes a snapshot, so that the next open need not rescan the segment. Ignores a full disk. */
function saveSnapshot(
  { fs, directory }: ProducerRecoveryOptions,
  { base, offsetEnd }: SegmentSpan,
  table: ProducerTable,
): void {
  const segmentId = loadSegmentId(fs, directory, base) ?? ID_LOST
  const bytes = snapshotProducers(table, { segmentId, baseOffset: base, offsetEnd })
  if (bytes !== undefined) publishIfRoom(fs, directory, base, bytes)
}

/**
 * Durably saves the producers' state at `offsetEnd`, where the segments of `bases` end. If the disk has no room for its file, parks it in
 * the state file. Returns false if it does not fit there either.
 */
export function saveProducersAt(
  fs: FileSystem,
  directory: string,
  bases: readonly number[],
  offsetEnd: number,
  since: number,
): boolean {
  const baseOffset = bases[bases.length - 1]
  const ends = { openBase: baseOffset, offsetNext: offsetEnd, offsetRemembered: offsetEnd }
  // Damage in trimmed records must not prevent their removal.
  const { table } = recoverProducers({ fs, directory, mode: 'skip', bases, since, ...ends })
  const segment = { segmentId: loadSegmentId(fs, directory, baseOffset) ?? ID_LOST, baseOffset, offsetEnd }
  const producers = table.states()
  let bytes = encodeProducers({ ...segment, producers })
  if (publishIfRoom(fs, directory, baseOffset, bytes)) return true
  if (bytes.length > PARKED_BYTES_MAX) bytes = encodeProducers({ ...segment, producers: producers.map(withLastBatch) })
  // An earlier parked snapshot that is still needed must not be overwritten.
  if (bytes.length > PARKED_BYTES_MAX || (loadParked(fs, directory)?.offsetEnd ?? -1) >= bases[0]) return false
  parkProducers(fs, directory, bytes, offsetEnd)
  return true
}

/** A retry of an earlier batch is still a duplicate, but does not learn its offset. Kafka's producers would be refused, so theirs stay. */
const withLastBatch = (producer: StoredProducer): StoredProducer =>
  isKafkaProducer(producer.id, producer.epoch) ? producer : { ...producer, recent: producer.recent.slice(-1) }

function publishIfRoom(fs: FileSystem, directory: string, base: number, snapshot: Uint8Array): boolean {
  try {
    publishFile(fs, directory, producersFileName(base), snapshot)
    return true
  } catch (error) {
    if (isDiskFull(error)) return false
    throw error
  }
}

function refuseIncomplete({ directory, mode, bases }: ProducerRecoveryOptions): void {
  if (mode !== 'strict') return
  const file = path.join(directory, producersFileName(bases[0]))
  throw new WalrusError(
    'SEGMENT_CORRUPT',
    `${directory} has no valid .producers file, and the records needed to rebuild it are trimmed, so the last sequences of idempotent producers are unknown; restore the file from a backup, or open with recovery: 'truncate', which continues without it and may store resent records twice`,
    { file, position: 0 },
  )
}
