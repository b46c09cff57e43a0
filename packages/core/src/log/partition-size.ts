import path from 'node:path'
import { systemErrorCode } from '../errors.js'
import { loadIndex } from '../segment/seal.js'
import { segmentBases, segmentFileName } from '../segment/segment-name.js'
import { isStubFile } from '../segment/stub-file.js'
import type { FileSystem } from '../storage/file-system.js'
import { fileBytes } from '../storage/publish-file.js'

export interface PartitionSize {
  /** The uncompressed size of the segments. */
  bytes: number
  /** The size of the segment files, after any compression. */
  storedBytes: number
  /** With an object store: the part of `storedBytes` that is on this disk. */
  localBytes?: number
  /** The number of segments. */
  segments: number
}

/** Measures a partition's files, counting the open segment as `openBytes`. */
export function partitionSize(
  fs: FileSystem,
  directory: string,
  openBaseOffset: number,
  openBytes: number,
): PartitionSize {
  if (!fs.exists(directory)) return { bytes: 0, storedBytes: 0, segments: 0 }
  const names = fs.list(directory)
  let [bytes, storedBytes, localBytes] = [0, 0, 0]
  const bases = segmentBases(names)
  for (const base of bases) {
    try {
      // A full segment that is not sealed yet is counted with its preallocated space.
      const name = path.join(directory, segmentFileName(base))
      const stored = base === openBaseOffset ? openBytes : fileBytes(fs, name)
      if (fs.local !== undefined && !isStubFile(fs, name)) localBytes += stored
      const index = base === openBaseOffset ? undefined : loadIndex(fs, directory, base)
      storedBytes += stored
      bytes += index?.dataBytes ?? stored
    } catch (error) {
      // The segment was removed after the directory was listed.
      if (systemErrorCode(error) !== 'ENOENT') throw error
    }
  }
  return { bytes, storedBytes, ...(fs.local !== undefined && { localBytes }), segments: bases.length }
}
