import {
  batchBaseOffset,
  batchLength,
  batchRecordCount,
  CURSOR_TOPIC,
  decodeProducers,
  differentLogError,
  fillerFrom,
  isBatchThinned,
  isWalrusError,
  type StoredProducer,
  segmentBases,
  systemErrorCode,
  type TopicConfig,
  WalrusError,
} from '@walrus-log/core'
import { checkBatches } from '../replication/checked-batches.js'
import { type Batches, PIECE_BYTES, type ReplicaLog } from '../replication/storage/replica-log.js'
import type { LogEnds } from '../replication/waiting-calls.js'
import { type BackupDisk, batchFingerprint, lastBatchFingerprint, openPartition, sync } from './partition-files.js'
import type { BackupSource } from './source.js'

export interface StagedPartitionOptions {
  disk: BackupDisk
  cluster: BackupSource
  config: TopicConfig
  partition: number
  /** The directory in which new records are staged. */
  stage: string
  /** The partition's folder in the existing backup, which staging does not modify; undefined if the topic is new to the backup. */
  former: string | undefined
  /** Called after each chunk. May throw to stop the copy. */
  onCopied(bytes: number, records: number): void
}

/** The state at the end of the copied records. */
interface CopyEnd {
  next: number
  /** See `batchFingerprint`. */
  mark: string | undefined
  producers: readonly StoredProducer[]
}

const EMPTY: CopyEnd = { next: 0, mark: undefined, producers: [] }

/**
 * Stages the records that a backup lacks for one partition, over successive cuts. The staged records normally extend the backup. They
 * replace it if the cluster has trimmed past the backup's end, or if the topic is compacted, because the backup would otherwise keep
 * superseded records forever.
 */
export class StagedPartition {
  readonly #options: StagedPartitionOptions
  readonly #partitionRef: { topic: string; createdMs: number; partition: number }
  /** The end of the existing backup; undefined until the first cut. */
  #former: CopyEnd | undefined
  /** The log of staged records; undefined while nothing is staged. */
  #log: ReplicaLog | undefined
  /** The leader's `ReplicaLog.purged` offset, as sampled before the last read of this partition's records. */
  #purged = 0
  /** Whether the staged records replace the backup's folder instead of extending it. */
  #replaces = false
  #isCompacted: boolean
  /** Whether compaction may have removed a record from a batch that was copied for the last cut. */
  #hasThinned = false

  constructor(options: StagedPartitionOptions) {
    const { config, partition } = options
    this.#options = options
    this.#isCompacted = config.cleanup === 'compact'
    this.#partitionRef = { topic: config.name, createdMs: config.createdMs, partition }
  }

  /** Applies the topic's settings from a later cut. */
  configure({ cleanup }: TopicConfig): void {
    if (this.#isCompacted || cleanup !== 'compact') return
    this.#isCompacted = true
    this.#discard()
  }

  /** Finds what earlier runs have copied, and resolves to the number of records left. Throws if the backup has diverged. */
  async prepare(ends: LogEnds): Promise<number> {
    if (this.#former === undefined) {
      const former = this.#loadFormer()
      if (!(await this.#isPrefix(former, ends))) throw this.#divergedError()
      // Replace a backup that starts later than the cluster's partition. It may have been copied from a node that kept only the newer
      // records.
      this.#former = former.first > ends.first ? EMPTY : former
      await this.#resume(ends)
    }
    const isCopiedAgain = this.#isCompacted && this.#log === undefined && this.#next < ends.next
    return Math.max(ends.next - Math.max(isCopiedAgain ? 0 : this.#next, ends.first), 0)
  }

  get #next(): number {
    return this.#log?.next ?? this.#former!.next
  }

  #loadFormer(): CopyEnd & { first: number } {
    const { disk, former, config, partition } = this.#options
    if (former === undefined || !disk.fs.exists(former)) return { ...EMPTY, first: 0 }
    const log = openPartition(disk, former, config, partition)
    try {
      return { ...endOf(log), first: log.first }
    } finally {
      log.close()
    }
  }

  /** Resumes from what an interrupted run has staged, if that is usable. */
  async #resume(ends: LogEnds): Promise<void> {
    const { disk, stage, config, partition } = this.#options
    if (!this.#isCompacted && disk.fs.exists(stage) && segmentBases(disk.fs.list(stage)).length > 0) {
      try {
        this.#log = openPartition(disk, stage, config, partition)
        const { first, next } = this.#log
        const former = this.#former!.next
        this.#replaces = former === 0 || first > former
        if (
          first >= former &&
          first <= Math.max(former, ends.first) &&
          next > first &&
          (await this.#isPrefix(endOf(this.#log), ends))
        )
          return
      } catch (error) {
        if (!isWalrusError(error) || error.code !== 'SEGMENT_CORRUPT') throw error
      }
    }
    this.#discard()
  }

  /** Whether the copy is a prefix of the partition. False only if an operator has discarded records, or the backup has been written to. */
  async #isPrefix({ next, mark }: Omit<CopyEnd, 'producers'>, ends: LogEnds): Promise<boolean> {
    if (next > ends.next) return false
    if (mark === undefined || next <= ends.first) return true
    const last = await this.#read(next - 1, 1)
    return !isBatches(last) || (batchFingerprint(last) ?? mark) === mark
  }

  #divergedError(): WalrusError {
    const { former, stage } = this.#options
    return differentLogError(former ?? stage, "it has records that are not the cluster's")
  }

  /** Resolves to false if a trim or a compaction removed part of the cut first. The records copied so far are reused for the next cut. */
  async copy(ends: LogEnds): Promise<boolean> {
    if (this.#next === ends.next) return true
    if (
      this.#log !== undefined &&
      !(await this.#isPrefix({ next: this.#next, mark: lastBatchFingerprint(this.#log) }, ends))
    )
      throw this.#divergedError()
    if (this.#isCompacted && this.#log === undefined) {
      this.#purged = await this.#askPurged()
      this.#begin(EMPTY, true)
    }
    const from = this.#next
    this.#hasThinned = false
    const isComplete = await this.#copyBatches(ends)
    return this.#hasThinned ? (await this.#isCompactedWithin(from, ends)) && isComplete : isComplete
  }

  /** Resolves to false if a trim removed records before they were copied. */
  async #copyBatches(ends: LogEnds): Promise<boolean> {
    let isComplete = true
    for (let { first } = ends; this.#next < ends.next;) {
      const offset = Math.max(this.#next, first)
      const piece = offset < ends.next ? await this.#read(offset, PIECE_BYTES) : undefined
      if (piece !== undefined && !isBatches(piece)) {
        if (piece.first <= offset || piece.first >= ends.next) return false
        first = piece.first
        isComplete = false
        continue
      }
      const start = piece?.first ?? offset
      if (start > this.#next && !(await this.#maybeBeginAt(start))) return false
      if (piece !== undefined) this.#append(piece, ends.next)
    }
    return isComplete
  }

  /** Whether every record that compaction removed was superseded by a record within the cut. */
  async #isCompactedWithin(from: number, ends: LogEnds): Promise<boolean> {
    if (!this.#isCompacted) {
      // Opening a named producer also leaves an offset without a record. So records are missing only if compaction has been enabled since.
      const topics = await this.#options.cluster.topics()
      return topics.find(({ name }) => name === this.#partitionRef.topic)?.cleanup !== 'compact'
    }
    const [before, purged] = [this.#purged, await this.#askPurged()]
    this.#purged = purged
    if (purged !== before && from < Math.max(purged, before)) {
      // A tombstone may have been removed after an older record with its key was copied.
      this.#discard()
      return false
    }
    return (await this.#options.cluster.ends(this.#partitionRef)).next === ends.next
  }

  get purged(): number {
    return this.#purged
  }

  #askPurged(): Promise<number> {
    return this.#options.cluster.askLeader(this.#partitionRef, (leader, key) => leader.purged(key))
  }

  /** Reads from the batch that contains `offset`. If the offset is out of range, returns the partition's current bounds instead. */
  #read(offset: number, bytesMax: number): Promise<Batches | LogEnds> {
    return this.#options.cluster.askLeader(
      this.#partitionRef,
      async (leader, key) => {
        const batches = await leader.read(key, offset, bytesMax).catch(unlessTrimmed)
        if (batches !== null && checkBatches(batches.bytes, batches.first) !== undefined) return batches
        const { first, next } = await leader.ends(key, null)
        if (offset < first || offset >= next) return { first, next }
        throw new WalrusError('ASK_TIMEOUT', 'the leader could not send these records yet; retry')
      },
      true,
    )
  }

  /** Restarts the staged log at a trim point, with the producer sequences as of that offset. Returns false if the leader has trimmed further. */
  async #maybeBeginAt(next: number): Promise<boolean> {
    // The cursor log's producers do not outlive their cluster, so their sequences are not needed.
    if (this.#partitionRef.topic === CURSOR_TOPIC) this.#begin({ ...EMPTY, next }, true)
    else {
      const table = await this.#options.cluster.askLeader(this.#partitionRef, (leader, key) =>
        leader.producersAt(key, next),
      )
      if (table === null) return false
      this.#begin({ ...EMPTY, next, producers: decodeProducers(table, "the leader's reply").producers }, true)
    }
    return true
  }

  #begin({ next, producers }: CopyEnd, replaces: boolean): ReplicaLog {
    const { disk, stage, config, partition } = this.#options
    this.#discard()
    const log = openPartition(disk, stage, config, partition)
    this.#log = log
    this.#replaces = replaces
    if (next > 0) log.beginAt({ offset: next, producers, offsetPurged: 0 })
    return log
  }

  /** Appends the batches that begin below `end`. */
  #append(piece: Batches, end: number): void {
    const log = this.#log ?? this.#begin(this.#former!, this.#former!.next === 0)
    const { next } = log
    let region = checkBatches(piece.bytes, piece.first)!
    let { length } = piece.bytes
    if (piece.first < next) {
      // Compaction has merged the last copied batch with later ones into a batch without records.
      const bytes = Buffer.concat([fillerFrom(region, 0, next), piece.bytes.subarray(batchLength(region, 0))])
      region = checkBatches(bytes, next)!
      length = bytes.length
    }
    let bytes = 0
    for (; bytes < length && batchBaseOffset(region, bytes) < end; bytes += batchLength(region, bytes)) {
      if (isBatchThinned(region, bytes)) this.#hasThinned = true
      else if (batchBaseOffset(region, bytes) + batchRecordCount(region, bytes) > end) throw this.#divergedError()
    }
    log.append(region, bytes)
    this.#options.onCopied(bytes, log.next - next)
  }

  /** Syncs and closes the staged log. Resolves to the value of `PlannedBackupPartition.stage`. */
  async finish(): Promise<'replaces' | 'continues' | null> {
    if (this.#log === undefined) return null
    await sync(this.#log)
    this.close()
    return this.#replaces ? 'replaces' : 'continues'
  }

  #discard(): void {
    const { disk, stage } = this.#options
    this.close()
    if (disk.fs.exists(stage)) disk.fs.removeTree(stage)
  }

  close(): void {
    this.#log?.close()
    this.#log = undefined
  }
}

/** Ignores the error for a read below the leader's first offset. The caller then asks where the partition begins. */
function unlessTrimmed(error: unknown): null {
  if (systemErrorCode(error) !== 'OFFSET_OUT_OF_RANGE') throw error
  return null
}

const isBatches = (found: Batches | LogEnds): found is Batches => 'bytes' in found

function endOf(log: ReplicaLog): CopyEnd {
  // Forget unnamed producers, because they never reconnect to a restored log.
  log.producers.forgetUnnamed(log.next)
  return { next: log.next, mark: lastBatchFingerprint(log), producers: log.producers.states() }
}
