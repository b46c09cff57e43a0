import type { Compression } from '../../compression/codec.js'
import { isWalrusError, type WalrusError } from '../../errors.js'
import { compressSegment } from '../../segment/compress-segment.js'
import type { FileSystem } from '../../storage/file-system.js'
import { rewritableBases } from './trim.js'

export interface CompressStep {
  /** All segments below this base offset are either compressed or permanently skipped. */
  done: number
  /** Whether there may be more segments to compress without waiting for the next seal. */
  isMore: boolean
  /** Why the last segment before `done` could not be compressed. */
  error?: WalrusError
}

/**
 * Compresses the first raw segment at or after `done` that the writer no longer needs (see `countRemovable`). Handles one segment
 * per call, so that other work can interleave. Nothing else may remove segments meanwhile. A system error is rethrown, and
 * leaves the segment unchanged.
 */
export function compressNext(
  fs: FileSystem,
  directory: string,
  openBase: number,
  done: number,
  compression: Compression,
  isStopped: () => boolean,
): CompressStep {
  for (const base of rewritableBases(fs, directory, openBase)) {
    if (base < done) continue
    if (isStopped()) return { done, isMore: true }
    try {
      const outcome = compressSegment(fs, directory, base, compression, isStopped)
      if (outcome === 'stopped') return { done, isMore: true }
      done = base + 1
      if (outcome === 'compressed') return { done, isMore: true }
    } catch (error) {
      if (!isWalrusError(error)) throw error
      return { done: base + 1, isMore: true, error }
    }
  }
  return { done, isMore: false }
}
