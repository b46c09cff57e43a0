import {
  type CompactionPass,
  type Compression,
  type CompressStep,
  compactPartition,
  compressNext,
  type FileSystem,
  type KnownTimes,
  recallNext,
} from '@walrus-log/core'

// The reader pool's tasks for compacting and compressing sealed segments. `maintenance/rewriting.ts` schedules them.

interface RewriteRequest {
  partitionDirectory: string
  openBaseOffset: number
  /** A shared flag (one word). Setting it to 1 asks the task to stop soon. Unfinished work is restarted later. */
  stop: SharedArrayBuffer
}

/** One pass of compaction over a partition's sealed segments: see `compactPartition`. */
export interface CompactRequest extends RewriteRequest, KnownTimes {
  deleteGraceMs: number
  tombstonesBelow: number
}

export function compactPass(fs: FileSystem, request: CompactRequest): CompactionPass {
  const { partitionDirectory, openBaseOffset, stop, ...rest } = request
  return compactPartition({
    fs,
    directory: partitionDirectory,
    openBase: openBaseOffset,
    ...rest,
    isStopped: isStoppedBy(stop),
  })
}

/** One step of compressing a partition's sealed segments: see `compressNext`. */
export interface CompressRequest extends RewriteRequest {
  done: number
  compression: Compression
}

export function compressStep(fs: FileSystem, request: CompressRequest): CompressStep {
  const { partitionDirectory, openBaseOffset, done, compression, stop } = request
  return compressNext(fs, partitionDirectory, openBaseOffset, done, compression, isStoppedBy(stop))
}

/** One step of downloading a compacted partition's offloaded segments: see `recallNext`. */
export interface RecallRequest extends RewriteRequest {
  done: number
}

export function recallStep(fs: FileSystem, { partitionDirectory, done, stop }: RecallRequest): number | undefined {
  return recallNext(fs, partitionDirectory, done, isStoppedBy(stop))
}

function isStoppedBy(stop: SharedArrayBuffer): () => boolean {
  const word = new Int32Array(stop)
  return () => Atomics.load(word, 0) === 1
}
