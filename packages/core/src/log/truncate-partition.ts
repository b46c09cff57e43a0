import path from 'node:path'
import { SEGMENT_HEADER_BYTES } from '../format/layout.js'
import { rewrite } from '../segment/rewrite.js'
import { loadIndex, sealIfRoom, sealSegment } from '../segment/seal.js'
import {
  gapsFileName,
  indexFileName,
  nextIndexFileName,
  producersFileName,
  segmentBases,
  segmentFileName,
} from '../segment/segment-name.js'
import type { FileSystem } from '../storage/file-system.js'
import type { KnownGood } from './known-good.js'
import { settleTicket } from './wal/wal-replay.js'

/**
 * Truncates a partition to `durable` after a failed write or sync. Nothing after that point was acknowledged, and none of it may
 * reappear at the next open. The segment is sealed there, so that no later write goes to a file whose pages the kernel may have dropped.
 * With `hasSyncFailed`, acknowledged records may not be on disk, so they are rewritten. With `isIndexOptional`, a disk without room for the
 * index is no error, and the caller must roll the segment once it has opened it.
 *
 * The partition must not be open. If this throws, it must accept no more writes.
 */
export function truncatePartition(
  fs: FileSystem,
  directory: string,
  durable: KnownGood,
  nowMs: number,
  hasSyncFailed = false,
  isIndexOptional = false,
): void {
  // Replay the WAL now: it may hold the only good copy of the retained records, and a later replay would restore the truncated ones.
  settleTicket(fs, directory, 'strict')
  const later = segmentBases(fs.list(directory)).filter((base) => base > durable.baseOffset)
  removeSegments(fs, directory, later)
  // Sync even if nothing was removed, because an earlier attempt may have failed at this step.
  fs.syncDirectory(directory)
  const name = path.join(directory, segmentFileName(durable.baseOffset))
  if (!fs.exists(name)) return
  const index = loadIndex(fs, directory, durable.baseOffset)
  if (index !== undefined && index.dataBytes <= durable.position) return
  if (durable.position <= SEGMENT_HEADER_BYTES) {
    removeSegments(fs, directory, [durable.baseOffset])
    return
  }
  // The segment was sealed in the background with data past the durable point, so undo the seal.
  if (index !== undefined) removeIndex(fs, directory, durable.baseOffset)
  const { baseOffset, offset: offsetEnd, position: dataBytes } = durable
  if (hasSyncFailed) rewriteFile(fs, name, dataBytes)
  const seal = isIndexOptional ? sealIfRoom : sealSegment
  seal(fs, directory, { baseOffset, offsetEnd, dataBytes, index: undefined }, nowMs)
}

function rewriteFile(fs: FileSystem, name: string, bytes: number): void {
  const file = fs.open(name, 'write')
  try {
    rewrite(file, 0, bytes)
  } finally {
    file.close()
  }
}

/**
 * Removes the segments with the given ascending base offsets. It works from last to first, so that a failure leaves a prefix and never
 * a hole. Each index is removed before its segment, so that it cannot be mistaken for the index of a later file.
 */
export function removeSegments(fs: FileSystem, directory: string, bases: readonly number[]): void {
  for (const base of [...bases].reverse()) {
    removeIndex(fs, directory, base)
    fs.remove(path.join(directory, segmentFileName(base)))
    // Remove these files last. A segment that outlived them would look corrupt.
    for (const name of [gapsFileName(base), nextIndexFileName(base)]) {
      if (fs.exists(path.join(directory, name))) fs.remove(path.join(directory, name))
    }
    fs.syncDirectory(directory)
  }
}

function removeIndex(fs: FileSystem, directory: string, base: number): void {
  const index = path.join(directory, indexFileName(base))
  // A stale `.producers` file is ignored if the segment's end differs, so its removal needs no sync.
  const producers = path.join(directory, producersFileName(base))
  if (fs.exists(producers)) fs.remove(producers)
  if (!fs.exists(index)) return
  fs.remove(index)
  fs.syncDirectory(directory)
}
