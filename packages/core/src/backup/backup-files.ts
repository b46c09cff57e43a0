import path from 'node:path'
import { openSegmentFile } from '../segment/segment-file.js'
import { basesWithSuffix, PRODUCERS_SUFFIX, producersFileName, segmentStem } from '../segment/segment-name.js'
import { copyInPieces } from '../storage/copy-file.js'
import type { FileSystem } from '../storage/file-system.js'
import { publishFile, readWholeFile } from '../storage/publish-file.js'

/** A copy operation that yields after each piece, so that the caller can do other work or cancel it. */
export type CopySteps<Result = void> = Generator<number, Result, undefined>

/**
 * Copies a file, or a segment's first `bytesMax` bytes, and yields the size of each piece. Syncs the data but not the directory. `bytesMax`
 * counts uncompressed bytes, because the segment may have been compressed in the meantime.
 */
export function* copyBytes(fs: FileSystem, from: string, to: string, bytesMax = Number.POSITIVE_INFINITY): CopySteps {
  const source = bytesMax === Number.POSITIVE_INFINITY ? fs.open(from, 'read') : openSegmentFile(fs, from, 'read')
  try {
    yield* copyInPieces(fs, source, to, bytesMax)
  } finally {
    source.close()
  }
}

/** Copies the producer snapshot of the last deleted segment, which holds the producers' state at the start of the log. */
export function copyProducers(fs: FileSystem, from: string, to: string, begin: number): void {
  const base = basesWithSuffix(fs.list(from), PRODUCERS_SUFFIX).findLast((other) => other < begin)
  if (base === undefined) return
  const name = producersFileName(base)
  const bytes = readWholeFile(fs, path.join(from, name))
  const copy = path.join(to, name)
  if (!fs.exists(copy) || Buffer.compare(readWholeFile(fs, copy), bytes) !== 0) publishFile(fs, to, name, bytes)
}

/** The names of one segment's files. The data comes first, and the index last because it marks the segment as complete. */
export function filesOfSegment(names: readonly string[], baseOffset: number): string[] {
  const stem = segmentStem(baseOffset)
  const own = names.filter((name) => name.startsWith(`${stem}.`) && /^\d+\.[a-z0-9]+$/.test(name))
  return own.sort((left, right) => orderOf(left) - orderOf(right))
}

const ORDER = ['.log', '.producers', '.gaps', '.index']

/** Whether the directory has a file of this segment. Does not list the directory, which may have thousands of files. */
export const hasFileOfSegment = (fs: FileSystem, directory: string, baseOffset: number): boolean =>
  ORDER.some((suffix) => fs.exists(path.join(directory, segmentStem(baseOffset) + suffix)))

/** Unknown extensions sort with the segment's data. */
const orderOf = (name: string): number => Math.max(ORDER.indexOf(path.extname(name)), 0)
