// The write path of a replica: stages batches, rolls full segments, and writes each run of batches with one system call.
// It remembers where recent writes ended, so that the high watermark can name a position in the file.

import {
  assert,
  batchEpoch,
  batchLength,
  batchProducerId,
  batchRecordCount,
  type KnownGood,
  type PartitionLog,
  type Region,
  type RolledSegment,
} from '@walrus-log/core'
import type { ReplicaLogOptions } from './replica-log-options.js'
import type { Batches, ReplicaReader } from './replica-reader.js'
import { StagedBatches } from './staged-batches.js'

/** New segments double in length whenever the backlog of unsealed full segments grows by this many. */
const ROLLED_OF_A_LENGTH = 64

/** The maximum number of uncommitted writes whose end positions are remembered. */
const POINTS_MAX = 1000

/** The maximum size of a small write. After several small writes, blocks are preallocated to speed up syncs. Larger writes do not benefit. */
const SMALL_BYTES_MAX = 8 * 1024
const SMALL_WRITES_MIN = 4

/** The end of what has been written to the log, synced or not. */
export function writtenEnd(log: PartitionLog): KnownGood {
  return { baseOffset: log.openBaseOffset, position: log.positionWritten, offset: log.offsetNext }
}

/** Owned by a `ReplicaLog`, which passes in the log that is currently open. */
export class ReplicaAppender {
  /** Epoch of the last record, or 0 if there is none. */
  epochLast = 0
  readonly #options: ReplicaLogOptions
  readonly #reader: ReplicaReader
  readonly #rolled: readonly RolledSegment[]
  readonly #staged = new StagedBatches()
  /** The batches written during `writeTogether`. */
  #together: Batches[] | undefined
  /** The end positions of recent writes, in order. The first is the one that `pointBelow` has reached. */
  #points: KnownGood[] = []
  #smallWrites = SMALL_WRITES_MIN

  constructor(options: ReplicaLogOptions, reader: ReplicaReader, rolled: readonly RolledSegment[]) {
    this.#options = options
    this.#reader = reader
    this.#rolled = rolled
  }

  /** Drops batches that a failed append left staged. */
  dropStaged(): void {
    this.#staged.take()
  }

  /** Call after opening the files, and pass the position at which they end. */
  restartAt(end: KnownGood): void {
    this.#points = [end]
  }

  /** Stages the batches; `maybeWrite` writes them. See `ReplicaLog.append`. */
  stage(log: PartitionLog, region: Region, bytes: number, epoch: number | undefined, from: number): void {
    const { reserve } = this.#options
    const stretch = 2 ** Math.floor(this.#rolled.length / ROLLED_OF_A_LENGTH)
    for (let at = from; at < from + bytes; at += batchLength(region, at)) {
      const batchesEpoch = epoch ?? batchEpoch(region, at)
      assert(batchesEpoch >= this.epochLast, 'epochs never decrease')
      log.leaseEpoch = batchesEpoch
      const length = batchLength(region, at)
      const isEntry = reserve?.isEntry(batchProducerId(region, at))
      // A follower cannot refuse jobs. If its reserve cannot grow with them, it tells the leader, which refuses the next ones.
      if (!isEntry && epoch === undefined) reserve?.admitsJobs(length)
      if ((isEntry && reserve!.onEntry(length, log)) || !log.fits(length, batchRecordCount(region, at), stretch)) {
        this.#write(log)
        if (reserve?.mayRoll(log) ?? true) log.roll()
      }
      this.epochLast = batchesEpoch
      log.stage(region, at)
      this.#staged.add(region, at)
    }
  }

  /** Writes the staged batches, unless `writeTogether` is going to write them. */
  maybeWrite(log: PartitionLog): void {
    if (this.#together === undefined) this.#write(log)
  }

  /** See `ReplicaLog.writeTogether`. */
  writeTogether(log: PartitionLog, appends: () => void): Batches[] {
    const written: Batches[] = []
    this.#together = written
    try {
      appends()
      this.#write(log)
      return written
    } finally {
      this.#together = undefined
    }
  }

  #write(log: PartitionLog): void {
    const pieces = this.#staged.take()
    if (pieces.length === 0) return
    const views = pieces.map(({ bytes }) => bytes)
    this.#smallWrites = views[0].length <= SMALL_BYTES_MAX ? this.#smallWrites + 1 : 0
    const isSyncedByItself = !this.#options.hasNoNamedProducers && log.wal?.hasTicket !== true
    const { reserve } = this.#options
    if (isSyncedByItself && this.#smallWrites >= SMALL_WRITES_MIN && reserve?.roomBytes === undefined) log.fillAhead()
    log.writeStaged(views)
    reserve?.onWritten()
    for (const piece of pieces) this.#together?.push(piece)
    if (this.#points.length === POINTS_MAX) this.#points.pop()
    const end = writtenEnd(log)
    this.#points.push(end)
    this.#reader.noteEnd(end)
  }

  /** See `ReplicaLog.pointBelow`. */
  pointBelow(offset: number): KnownGood | undefined {
    const points = this.#points
    while (points.length > 1 && points[1].offset <= offset) points.shift()
    return points[0].offset <= offset ? points[0] : undefined
  }
}
