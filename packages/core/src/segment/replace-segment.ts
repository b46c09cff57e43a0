import path from 'node:path'
import { systemErrorCode } from '../errors.js'
import { decodeIndex, encodeIndex, offsetEndOfIndex, type SegmentIndex } from '../format/index-file.js'
import { INDEX_BYTES_MAX } from '../limits.js'
import type { FileSystem } from '../storage/file-system.js'
import { publishFile, readWholeFile, removeIfExists, removeQuietly } from '../storage/publish-file.js'
import { loadSegmentId, unlessDamaged } from './gaps.js'
import { loadIndex, loadSegmentHeader } from './seal.js'
import {
  basesWithSuffix,
  indexFileName,
  NEXT_INDEX_SUFFIX,
  nextIndexFileName,
  SEGMENT_FILE,
  SEGMENT_SUFFIX,
  segmentBases,
  segmentFileName,
  TEMPORARY_SUFFIX,
} from './segment-name.js'

/**
 * Replaces a sealed segment and its index. The new segment must be in `<offset>.log.tmp`, and synced. The two must change together,
 * so the new index is first written as `<offset>.next-index`. After a crash or failure, `finishReplacement` finds it and completes
 * the swap. The segment has an index at all times.
 *
 * With `isMerge`, the new segment spans later ones, which are *merged* into it. They are removed before its index is installed, so segments
 * overlap only while a `.next-index` exists.
 */
export function replaceSegment(fs: FileSystem, directory: string, index: SegmentIndex, { isMerge = false } = {}): void {
  const name = path.join(directory, segmentFileName(index.baseOffset))
  try {
    publishFile(fs, directory, nextIndexFileName(index.baseOffset), encodeIndex(index))
    fs.rename(name + TEMPORARY_SUFFIX, name)
  } catch (error) {
    // Remove the new segment. If the disk had no room for the index, the unused file would keep the disk full.
    removeQuietly(fs, name + TEMPORARY_SUFFIX)
    throw error
  }
  installIndex(fs, directory, index, isMerge)
}

function installIndex(fs: FileSystem, directory: string, index: SegmentIndex, mayBeMerge = true): void {
  const { baseOffset } = index
  // The new segment must be durable before those that it spans are removed.
  fs.syncDirectory(directory)
  // A listing for every rewritten segment would make a pass quadratic.
  const merged = (mayBeMerge ? fs.list(directory) : []).filter((name) => isMergedInto(index, name)).sort()
  // A segment without its index would look unsealed, so the segments go first.
  const isSegment = (name: string): number => Number(name.endsWith(SEGMENT_SUFFIX))
  for (const name of merged.sort((left, right) => isSegment(right) - isSegment(left)))
    removeIfExists(fs, path.join(directory, name))
  if (merged.length > 0) fs.syncDirectory(directory)
  const [from, to] = [nextIndexFileName(baseOffset), indexFileName(baseOffset)]
  fs.rename(path.join(directory, from), path.join(directory, to))
  fs.syncDirectory(directory)
}

function isMergedInto(index: SegmentIndex, name: string): boolean {
  const base = SEGMENT_FILE.test(name) ? Number.parseInt(name, 10) : -1
  return base > index.baseOffset && base < offsetEndOfIndex(index)
}

/** Lists a partition's directory, without the files that an unfinished merge has yet to remove. */
export function listUnmerged(fs: FileSystem, directory: string): string[] {
  const names = fs.list(directory)
  const pending = basesWithSuffix(names, NEXT_INDEX_SUFFIX).flatMap((base) => currentIndex(fs, directory, base) ?? [])
  return names.filter((name) => !pending.some((index) => isMergedInto(index, name)))
}

/** The index of the compacted segment that spans `offset`, if there is one. It may read every earlier index, so it is for rare paths. */
export function compactedOver(fs: FileSystem, directory: string, offset: number): SegmentIndex | undefined {
  for (const base of segmentBases(fs.list(directory)).reverse()) {
    const index = base <= offset ? currentIndex(fs, directory, base) : undefined
    if (index?.generation !== undefined && offset < offsetEndOfIndex(index)) return index
  }
  return undefined
}

/** A segment's index, even in the middle of its replacement. Returns undefined if it is missing or damaged. */
export function currentIndex(fs: FileSystem, directory: string, baseOffset: number): SegmentIndex | undefined {
  try {
    const pending = loadNextIndex(fs, directory, baseOffset)
    if (pending !== undefined && isSegmentOf(fs, directory, pending)) return pending
  } catch (error) {
    // Another thread has just installed the index, or removed the segment.
    if (systemErrorCode(error) !== 'ENOENT') throw error
  }
  return unlessDamaged(true, () => loadIndex(fs, directory, baseOffset))
}

/** Finishes every interrupted replacement. Nothing else may be rewriting the partition. */
export function finishReplacements(fs: FileSystem, directory: string): void {
  for (const base of basesWithSuffix(fs.list(directory), NEXT_INDEX_SUFFIX)) finishReplacement(fs, directory, base)
}

/** Installs a pending index if it matches the current segment, and removes it otherwise. */
export function finishReplacement(fs: FileSystem, directory: string, baseOffset: number): void {
  const index = loadNextIndex(fs, directory, baseOffset)
  if (index !== undefined && isSegmentOf(fs, directory, index)) installIndex(fs, directory, index)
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
