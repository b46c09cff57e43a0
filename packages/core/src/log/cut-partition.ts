import path from 'node:path'
import { SEGMENT_HEADER_BYTES } from '../format/layout.js'
import { rewrite } from '../segment/rewrite.js'
import { loadIndex, sealSegment } from '../segment/seal.js'
import {
  gapsFileName,
  indexFileName,
  indexToComeFileName,
  producersFileName,
  segmentBases,
  segmentFileName,
} from '../segment/segment-name.js'
import type { FileSystem } from '../storage/file-system.js'
import type { KnownGood } from './known-good.js'
import { settleTicket } from './wal/wal-replay.js'

/**
 * Removes everything that a partition holds after `durable`, when a write or sync has failed. None of it was
 * acknowledged, and none may come back at the next open. The segment is sealed there, so that no later write goes
 * into a file whose pages the kernel may have dropped. No open log may hold the directory. If this throws, the
 * partition must take no more writes. With `hasSyncFailed`, acknowledged records may not be on the disk, and are
 * written once more.
 */
export function cutPartition(
  fs: FileSystem,
  directory: string,
  durable: KnownGood,
  nowMs: number,
  hasSyncFailed = false,
): void {
  // The WAL may have the only good copy of what stays, and must not bring back what goes.
  settleTicket(fs, directory, 'strict')
  const behind = segmentBases(fs.list(directory)).filter((base) => base > durable.baseOffset)
  removeSegments(fs, directory, behind)
  // Also where nothing is left to remove: an attempt before this one may have failed just here.
  fs.syncDirectory(directory)
  const name = path.join(directory, segmentFileName(durable.baseOffset))
  if (!fs.exists(name)) return
  const index = loadIndex(fs, directory, durable.baseOffset)
  if (index !== undefined && index.dataBytes <= durable.position) return
  if (durable.position <= SEGMENT_HEADER_BYTES) {
    removeSegments(fs, directory, [durable.baseOffset])
    return
  }
  // Sealed beyond the durable point, in the background, before the failure: the seal is taken back.
  if (index !== undefined) removeIndex(fs, directory, durable.baseOffset)
  const { baseOffset, offset: offsetEnd, position: dataBytes } = durable
  if (hasSyncFailed) rewriteFile(fs, name, dataBytes)
  sealSegment(fs, directory, { baseOffset, offsetEnd, dataBytes, index: undefined }, nowMs)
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
 * Removes segments, whose base offsets are given ascending. The last one is removed first, so that a failure leaves a
 * prefix and never a hole. An index is removed before its segment, so that it is never taken for a later file's.
 */
export function removeSegments(fs: FileSystem, directory: string, bases: readonly number[]): void {
  for (const base of [...bases].reverse()) {
    removeIndex(fs, directory, base)
    fs.remove(path.join(directory, segmentFileName(base)))
    // Last: without it, what is left of a segment that is half removed would be damage.
    for (const name of [gapsFileName(base), indexToComeFileName(base)]) {
      if (fs.exists(path.join(directory, name))) fs.remove(path.join(directory, name))
    }
    fs.syncDirectory(directory)
  }
}

function removeIndex(fs: FileSystem, directory: string, base: number): void {
  const index = path.join(directory, indexFileName(base))
  // It says nothing of a segment that ends elsewhere, so it needs no sync of its own.
  const producers = path.join(directory, producersFileName(base))
  if (fs.exists(producers)) fs.remove(producers)
  if (!fs.exists(index)) return
  fs.remove(index)
  fs.syncDirectory(directory)
}
