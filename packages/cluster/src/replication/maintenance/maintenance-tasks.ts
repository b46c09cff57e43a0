// The file work of maintenance, such as sealing, compacting and compressing a replica's full segments. maintenance.ts decides when it runs.

import {
  type CompactionPass,
  type Compression,
  compactPartition,
  compressNext,
  decideRetention,
  type EncodedError,
  encodeError,
  type FileSystem,
  type KnownTimes,
  loadState,
  type OpenPlace,
  offsetOfTime,
  type PartitionSize,
  partitionSize,
  producersAt,
  type Retention,
  type RetentionPlan,
  type RolledSegment,
  removeTrimmed,
  type StoredProducer,
  sealUnlessTrimmed,
  segmentAgeMs,
  TopicStore,
  trimmedRest,
} from '@walrus-log/core'
import { type RemovalRequest, removeReplica } from '../storage/remove-replica.js'

/** Slow file operations, which run outside the replicas' threads. `directory` is a partition's directory. */
export interface MaintenanceTasks {
  /** Seals full segments, removes trimmed ones, and computes what retention may delete. */
  cleanUp(directory: string, request: CleanupRequest): CleanupResult
  /** Runs one compaction pass, or else compresses one segment. */
  rewrite(directory: string, request: RewriteRequest): RewriteResult
  size(directory: string, open: OpenPlace): PartitionSize
  offsetOfTime(directory: string, end: number, timestampMs: number): number
  producersAt(directory: string, offset: number): StoredProducer[] | undefined
  removeReplica(directory: string, request: RemovalRequest): void
  /** Removes a topic's files from the node's log, and finishes earlier removals. */
  removeTopic(log: string, topic: string | null, nowMs: number): void
}

export interface CleanupRequest {
  /** Full segments whose records are synced. */
  rolled: readonly RolledSegment[]
  open: OpenPlace
  retention: Retention | undefined
  times: KnownTimes
  /** See `trimmedRest`. */
  restBytes: number
}

export interface CleanupResult {
  /** How many of `rolled` are now sealed or trimmed. */
  sealed: number
  plan: RetentionPlan | undefined
  /** See `segmentAgeMs`. */
  openAgeMs: number | undefined
  /** Whether trimmed segments remain that the replica should remove. */
  hasRest?: boolean
}

export interface RewriteRequest {
  openBase: number
  times: KnownTimes
  compaction: { deleteGraceMs: number; tombstonesBelow: number } | undefined
  /** Segments below `done` have already been processed. */
  compression: { method: Compression; done: number } | undefined
}

export interface RewriteResult extends Omit<CompactionPass, 'rewritten'> {
  /** Pass this as `compression.done` in the next request. */
  done: number
  /** Why a segment was not compressed. */
  error?: EncodedError | undefined
}

/** `isStopped` ends a rewrite early. */
export function maintenanceTasksOn(fs: FileSystem, isStopped: () => boolean): MaintenanceTasks {
  return {
    cleanUp: (directory, request) => cleanUp(fs, directory, request),
    rewrite: (directory, request) => rewrite(fs, directory, request, isStopped),
    size: (directory, { baseOffset, position }) => partitionSize(fs, directory, baseOffset, position),
    offsetOfTime: (directory, end, timestampMs) => offsetOfTime(fs, directory, end, timestampMs),
    producersAt: (directory, offset) => producersAt(fs, directory, offset),
    removeReplica: (directory, request) => removeReplica(fs, directory, request),
    removeTopic(log, topic, nowMs) {
      const store = new TopicStore(fs, log)
      store.finishDeletions()
      if (topic !== null) store.delete(topic, nowMs)
    },
  }
}

function cleanUp(fs: FileSystem, directory: string, request: CleanupRequest): CleanupResult {
  const { rolled, open, retention, times, restBytes } = request
  const { offsetFirst, producersSince } = loadState(fs, directory)
  const unsealed = rolled.findIndex((full) => !sealUnlessTrimmed(fs, directory, full, times.nowMs, () => offsetFirst))
  removeTrimmed(fs, directory, open.baseOffset, producersSince)
  return {
    sealed: unsealed === -1 ? rolled.length : unsealed,
    plan: retention && decideRetention(fs, directory, open, retention, times, restBytes),
    hasRest: Number.isFinite(restBytes) && trimmedRest(fs, directory, open, restBytes).length > 0,
    openAgeMs: segmentAgeMs(fs, directory, open.baseOffset, times),
  }
}

function rewrite(fs: FileSystem, directory: string, request: RewriteRequest, isStopped: () => boolean): RewriteResult {
  const { openBase, times, compaction, compression } = request
  const { rewritten, ...pass } = compaction
    ? compactPartition({ fs, directory, openBase, ...times, ...compaction, isStopped })
    : { rewritten: 0, isMore: false, dueMs: Number.POSITIVE_INFINITY }
  if (compression === undefined) return { ...pass, done: 0 }
  // Compaction writes uncompressed segments, so compression must start over.
  const from = rewritten > 0 ? 0 : compression.done
  if (pass.isMore) return { ...pass, done: from }
  const { done, isMore, error } = compressNext(fs, directory, openBase, from, compression.method, isStopped)
  return { ...pass, isMore, done, error: error && encodeError(error) }
}
