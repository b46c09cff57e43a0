import path from 'node:path'
import { decodeIndex, encodeIndex, type SegmentIndex } from '../format/index-file.js'
import { INDEX_BYTES_MAX } from '../limits.js'
import type { FileSystem } from '../storage/file-system.js'
import { publishFile, readWholeFile, removeQuietly } from '../storage/publish-file.js'
import { loadSegmentId, unlessDamaged } from './gaps.js'
import { loadSegmentHeader } from './seal.js'
import { indexFileName, nextIndexFileName, segmentFileName, TEMPORARY_SUFFIX } from './segment-name.js'

/**
 * Replaces a sealed segment and its index. The new segment must be in `<offset>.log.tmp`, and synced. The two must change together,
 * so the new index is first written as `<offset>.next-index`. After a crash or failure, `finishReplacement` finds it and completes
 * the swap. The segment has an index at all times.
 */
export function replaceSegment(fs: FileSystem, directory: string, index: SegmentIndex): void {
  const name = path.join(directory, segmentFileName(index.baseOffset))
  try {
    publishFile(fs, directory, nextIndexFileName(index.baseOffset), encodeIndex(index))
    fs.rename(name + TEMPORARY_SUFFIX, name)
  } catch (error) {
    // Remove the new segment. If the disk had no room for the index, the unused file would keep the disk full.
    removeQuietly(fs, name + TEMPORARY_SUFFIX)
    throw error
  }
  fs.syncDirectory(directory)
  installIndex(fs, directory, index.baseOffset)
}

function installIndex(fs: FileSystem, directory: string, baseOffset: number): void {
  const [from, to] = [nextIndexFileName(baseOffset), indexFileName(baseOffset)]
  fs.rename(path.join(directory, from), path.join(directory, to))
  fs.syncDirectory(directory)
}

/** Installs a pending index if it matches the current segment, and removes it otherwise. */
export function finishReplacement(fs: FileSystem, directory: string, baseOffset: number): void {
  const index = loadNextIndex(fs, directory, baseOffset)
  if (index !== undefined && isSegmentOf(fs, directory, index)) installIndex(fs, directory, baseOffset)
  else if (fs.exists(path.join(directory, nextIndexFileName(baseOffset)))) {
    fs.remove(path.join(directory, nextIndexFileName(baseOffset)))
    fs.syncDirectory(directory)
  }
}

/** Reads a segment's pending index. Returns undefined if it is missing or damaged. */
export function loadNextIndex(fs: FileSystem, directory: string, baseOffset: number): SegmentIndex | undefined {
  const name = path.join(directory, nextIndexFileName(baseOffset))
  if (!fs.exists(name)) return undefined
  return unlessDamaged(true, () => decodeIndex(readWholeFile(fs, name, INDEX_BYTES_MAX), name))
}

/** Whether the segment's id and generation match the index. */
export function isSegmentOf(
  fs: FileSystem,
  directory: string,
  { segmentId, generation, baseOffset }: SegmentIndex,
): boolean {
  if (!fs.exists(path.join(directory, segmentFileName(baseOffset)))) return false
  const header = loadSegmentHeader(fs, directory, baseOffset)
  if (header !== undefined) return header.segmentId === segmentId && header.generation === generation
  // If the header is lost, the gaps file has the segment id.
  return generation === undefined && unlessDamaged(true, () => loadSegmentId(fs, directory, baseOffset)) === segmentId
}
