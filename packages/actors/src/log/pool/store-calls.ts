import path from 'node:path'
import {
  alterTopic,
  type CompactionPass,
  type CompressStep,
  type CursorEntry,
  CursorTable,
  cursorCopies,
  type EncodedError,
  encodeError,
  ensureReserve,
  type FileSystem,
  findOwner,
  type KnownTimes,
  type LocalRetention,
  loadRegistry,
  loadState,
  type OffloadPlan,
  type OffsetRange,
  type OpenPlace,
  type PartitionSize,
  partitionSize,
  planOffload,
  readCursorLog,
  requireSafeTrim,
  type SettledSegment,
  stubSegment,
  type TopicConfig,
  type TopicOwner,
  type TopicRequest,
  TopicStore,
  type TopicView,
  trimCursorLog,
  viewTopic,
} from '@walrus-log/core'
import { type OpeningCalls, openingCalls, type TopicFiles } from '../shared/opening-calls.js'
import { type ForgetReply, type ForgetRequest, forget } from './forget-task.js'
import { type BatchesReply, type BatchesRequest, readBatches } from './read-batches.js'
import {
  type CompactRequest,
  type CompressRequest,
  compactPass,
  compressStep,
  type RecallRequest,
  recallStep,
} from './rewrite-task.js'

/** What `compressNext` says, with its error as errors travel. */
export interface CompressReply extends Omit<CompressStep, 'error'> {
  error?: EncodedError
}

/** What the reader pool does with a namespace's directory and its topics' settings, so that the host's thread waits for no disk. */
export interface StoreCalls extends OpeningCalls {
  alterTopic(name: string, request: TopicRequest): TopicFiles
  requireSafeTrim(config: TopicConfig, range: OffsetRange | undefined): void
  ownerOf(config: TopicConfig): TopicOwner | undefined
  topics(): TopicConfig[]
  viewTopic(name: string, skip: boolean): TopicView
  deleteTopic(name: string): void
  /** Of partitions, by their state files. */
  firstOffsets(directories: string[]): number[]
  partitionSize(directory: string, openBaseOffset: number, openBytes: number): PartitionSize
  readBatches(request: BatchesRequest): BatchesReply
  readCursors(directory: string, from: number | undefined, end: number): CursorEntry[]
  trimCursors(directory: string, before: number): void
  /** Forgets: see `forget-task.ts`. */
  forget(request: ForgetRequest): ForgetReply
  /** Compacts a partition by key: see `rewrite-task.ts`. */
  compact(request: CompactRequest): CompactionPass
  /** Compresses one segment: see there too. */
  compress(request: CompressRequest): CompressReply
  /** Brings one stub's segment back to the disk: see there too. */
  recall(request: RecallRequest): number | undefined
  planOffload(
    directory: string,
    open: OpenPlace,
    retention: LocalRetention,
    times: KnownTimes,
    localFrom: number,
  ): OffloadPlan
  /** Replaces segments by stubs, and returns how many. Then creates the reserve file if it is missing. */
  offload(directory: string, segments: SettledSegment[]): number
}

export function storeCalls(fs: FileSystem, directory: string): StoreCalls {
  const topics = new TopicStore(fs, directory)
  return {
    ...openingCalls(fs, directory),
    alterTopic: (name, request) => ({
      config: alterTopic(fs, directory, name, request),
      registry: loadRegistry(fs, path.join(directory, name)),
    }),
    requireSafeTrim: (config, range) => requireSafeTrim(fs, directory, config, range),
    ownerOf: (config) => findOwner(fs, directory, config),
    topics: () => topics.list(),
    viewTopic: (name, skip) => viewTopic(fs, directory, name, skip),
    deleteTopic: (name) => waitBeyond(topics.delete(name, Date.now())),
    firstOffsets: (directories) => directories.map((partition) => loadState(fs, partition).offsetFirst),
    partitionSize: (partition, openBaseOffset, openBytes) => partitionSize(fs, partition, openBaseOffset, openBytes),
    readBatches: (request) => readBatches(fs, request),
    readCursors(partition, from, end) {
      const table = new CursorTable()
      readCursorLog(fs, partition, { from, end }, table)
      return cursorCopies(table)
    },
    trimCursors: (partition, before) => void trimCursorLog(fs, partition, before),
    forget: (request) => forget(fs, request),
    compact: (request) => compactPass(fs, request),
    compress(request) {
      const { error, ...step } = compressStep(fs, request)
      return { ...step, error: error && encodeError(error) }
    },
    recall: (request) => recallStep(fs, request),
    planOffload: (...request) => planOffload(fs, ...request),
    offload(partition, segments) {
      const stubbed = segments.filter((segment) => stubSegment(fs, directory, partition, segment)).length
      ensureReserve(fs, directory)
      return stubbed
    },
  }
}

/** A clock that was set back further than this is not waited for. */
const CLOCK_BACK_MS_MAX = 1000

/** Blocks this thread until the clock is past `timeMs`, so that a topic that is made next is later than the deleted one. */
function waitBeyond(timeMs: number): void {
  const pause = new Int32Array(new SharedArrayBuffer(4))
  for (let leftMs = timeMs - Date.now(); leftMs >= 0 && leftMs < CLOCK_BACK_MS_MAX; leftMs = timeMs - Date.now()) {
    Atomics.wait(pause, 0, 0, leftMs + 1)
  }
}
