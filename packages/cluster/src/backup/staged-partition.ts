import {
  anotherLog,
  batchBaseOffset,
  batchLength,
  batchRecordCount,
  CURSOR_TOPIC,
  decodeProducers,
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
import type { Ends } from '../replication/waiting-calls.js'
import { type BackupDisk, markOf, markOfLast, openPartition, sync } from './partition-files.js'
import type { BackupSource } from './source.js'

export interface StagedPartitionOptions {
  disk: BackupDisk
  cluster: BackupSource
  config: TopicConfig
  partition: number
  /** Where new records are collected. */
  stage: string
  /** The partition's folder in the backup, which stays as it is; undefined if the backup does not have this topic yet. */
  former: string | undefined
  /** Is told after each piece, and may throw to stop the copy. */
  onCopied(bytes: number, records: number): void
}

/** Where a copy ends. */
interface CopyEnd {
  next: number
  /** See `markOf`. */
  mark: string | undefined
  producers: readonly StoredProducer[]
}

const EMPTY: CopyEnd = { next: 0, mark: undefined, producers: [] }

/**
 * Collects what a backup lacks of one partition, cut after cut. The stage continues where the backup ends, or replaces it: if the cluster
 * has trimmed beyond that end, or if the topic is compacted, whose copy would otherwise keep every record that it has ever seen.
 */
export class StagedPartition {
  readonly #options: StagedPartitionOptions
  readonly #place: { topic: string; createdMs: number; partition: number }
  /** Undefined until the first cut. */
  #former: CopyEnd | undefined
  /** Undefined while nothing is staged. */
  #log: ReplicaLog | undefined
  /** The leader's `ReplicaLog.purged`, from before the last reads. */
  #purged = 0
  /** Whether the stage takes the place of the backup's folder. */
  #replaces = false
  #isCompacted: boolean
  /** Compaction may have removed a record from a batch that was copied for the last cut. */
  #hasThinned = false

  constructor(options: StagedPartitionOptions) {
    const { config, partition } = options
    this.#options = options
    this.#isCompacted = config.cleanup === 'compact'
    this.#place = { topic: config.name, createdMs: config.createdMs, partition }
  }

  /** The topic's settings as of a later cut. */
  configure({ cleanup }: TopicConfig): void {
    if (this.#isCompacted || cleanup !== 'compact') return
    this.#isCompacted = true
    this.#discard()
  }

  /** Finds out what earlier runs have copied. Throws if the backup is not this partition's past. Resolves to the records to be copied. */
  async prepare(ends: Ends): Promise<number> {
    if (this.#former === undefined) {
      const former = this.#loadFormer()
      if (!(await this.#isPast(former, ends))) throw this.#anotherPast()
      // Such as a copy of a node's files, whose earlier records were in the object store or on other replicas.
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
  async #resume(ends: Ends): Promise<void> {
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
          (await this.#isPast(endOf(this.#log), ends))
        )
          return
      } catch (error) {
        if (!isWalrusError(error) || error.code !== 'SEGMENT_CORRUPT') throw error
      }
    }
    this.#discard()
  }

  /** False only after an operator has given records up, or something has written to the backup. */
  async #isPast({ next, mark }: Omit<CopyEnd, 'producers'>, ends: Ends): Promise<boolean> {
    if (next > ends.next) return false
    if (mark === undefined || next <= ends.first) return true
    const last = await this.#read(next - 1, 1)
    return !isBatches(last) || (markOf(last) ?? mark) === mark
  }

  #anotherPast(): WalrusError {
    const { former, stage } = this.#options
    return anotherLog(former ?? stage, "it has records that are not the cluster's")
  }

  /** Resolves to false if a trim or a compaction has removed a part of the cut first. What was copied is of use for the next cut. */
  async copy(ends: Ends): Promise<boolean> {
    if (this.#next === ends.next) return true
    if (this.#log !== undefined && !(await this.#isPast({ next: this.#next, mark: markOfLast(this.#log) }, ends)))
      throw this.#anotherPast()
    if (this.#isCompacted && this.#log === undefined) {
      this.#purged = await this.#askPurged()
      this.#begin(EMPTY, true)
    }
    const from = this.#next
    this.#hasThinned = false
    const isWhole = await this.#copyBatches(ends)
    return this.#hasThinned ? (await this.#isCompactedWithin(from, ends)) && isWhole : isWhole
  }

  /** Resolves to false if a trim came first. */
  async #copyBatches(ends: Ends): Promise<boolean> {
    let isWhole = true
    for (let { first } = ends; this.#next < ends.next; ) {
      const offset = Math.max(this.#next, first)
      const piece = offset < ends.next ? await this.#read(offset, PIECE_BYTES) : undefined
      if (piece !== undefined && !isBatches(piece)) {
        if (piece.first <= offset || piece.first >= ends.next) return false
        first = piece.first
        isWhole = false
        continue
      }
      const start = piece?.first ?? offset
      if (start > this.#next && !(await this.#maybeBeginAt(start))) return false
      if (piece !== undefined) this.#append(piece, ends.next)
    }
    return isWhole
  }

  /** Whether compaction has removed records only in favor of newer ones that are copied too. */
  async #isCompactedWithin(from: number, ends: Ends): Promise<boolean> {
    if (!this.#isCompacted) {
      // Opening a producer's name leaves such a batch too. Only a setting that has changed since the cut could mean more.
      const topics = await this.#options.cluster.topics()
      return topics.find(({ name }) => name === this.#place.topic)?.cleanup !== 'compact'
    }
    const [before, purged] = [this.#purged, await this.#askPurged()]
    this.#purged = purged
    if (purged !== before && from < Math.max(purged, before)) {
      // A tombstone may have gone after an older record of its key was copied.
      this.#discard()
      return false
    }
    return (await this.#options.cluster.ends(this.#place)).next === ends.next
  }

  /** A node of an earlier version does not say. Then a copy is as safe as a reader: it has `deleteGraceMs` to get to a tombstone. */
  #askPurged(): Promise<number> {
    return this.#options.cluster
      .askLeader(this.#place, (leader, key) => leader.purged(key))
      .catch((error) => (systemErrorCode(error) === 'UNKNOWN_MESSAGE' ? 0 : Promise.reject(error)))
  }

  /** The batches from the one that has `offset`, or the partition's ends if it is not between them any more. */
  #read(offset: number, bytesMax: number): Promise<Batches | Ends> {
    return this.#options.cluster.askLeader(
      this.#place,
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

  /** Begins after a trim, with the producers' sequences up to there. Returns false if a further trim came first. */
  async #maybeBeginAt(next: number): Promise<boolean> {
    // No producer of cursors outlives its cluster.
    if (this.#place.topic === CURSOR_TOPIC) this.#begin({ ...EMPTY, next }, true)
    else {
      const table = await this.#options.cluster.askLeader(this.#place, (leader, key) => leader.producersAt(key, next))
      if (table === null) return false
      this.#begin({ ...EMPTY, next, producers: decodeProducers(table, 'an answer').producers }, true)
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
      // Compaction has joined the last copied batch with later ones, none of which has a record left.
      const bytes = Buffer.concat([fillerFrom(region, 0, next), piece.bytes.subarray(batchLength(region, 0))])
      region = checkBatches(bytes, next)!
      length = bytes.length
    }
    let bytes = 0
    for (; bytes < length && batchBaseOffset(region, bytes) < end; bytes += batchLength(region, bytes)) {
      if (isBatchThinned(region, bytes)) this.#hasThinned = true
      else if (batchBaseOffset(region, bytes) + batchRecordCount(region, bytes) > end) throw this.#anotherPast()
    }
    log.append(region, bytes)
    this.#options.onCopied(bytes, log.next - next)
  }

  /** Makes the stage durable, and closes it. Resolves to what it does to the backup's folder; null: nothing is staged. */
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

/** The leader refuses a read below its first offset. The caller then asks where the partition begins. */
function unlessTrimmed(error: unknown): null {
  if (systemErrorCode(error) !== 'OFFSET_OUT_OF_RANGE') throw error
  return null
}

const isBatches = (found: Batches | Ends): found is Batches => 'bytes' in found

function endOf(log: ReplicaLog): CopyEnd {
  // A producer without a name never comes back to a restored log.
  log.producers.forgetNameless(log.next)
  return { next: log.next, mark: markOfLast(log), producers: log.producers.states() }
}
