import {
  cutPartition,
  type FileSystem,
  PartitionLog,
  type PartitionLogOptions,
  type Region,
  type RolledSegment,
  settleTicket,
  WalrusError,
} from '@walrus-log/core'
import type { RecoveryNotice } from '../shared/events.js'
import type { SharedPartition } from '../shared/shared-partition.js'
import type { PartitionAssignment } from './messages.js'

/** Where more full segments than this wait for their seal, as those of some records each do, further ones become longer. */
const UNSEALED_MAX = 64
const STRETCH = 64

type OnFound = (region: Region, at: number) => void

/** `isUntouched`: the partition could not leave the write-ahead log, so nothing was cut. */
export interface CutFailure {
  error: unknown
  isUntouched: boolean
}

/** Who is told of what. */
interface Listeners {
  /** A full segment is handed over to be sealed. */
  onRolled: (segment: RolledSegment) => void
  onRecovered: (notice: RecoveryNotice) => void
}

/**
 * The files of one partition in its writer's hands: recovered and opened, cut back after a failure, closed.
 *
 * Invariant: while `log` is undefined nothing is written; the last failure stands in the partition's refusal.
 */
export class PartitionFiles {
  log: PartitionLog | undefined
  /** Set before `open` if the partition may use a write-ahead log. */
  wal: PartitionLogOptions['shared']
  readonly #fs: FileSystem
  readonly #assignment: PartitionAssignment
  readonly #shared: SharedPartition
  readonly #listeners: Listeners
  /** Full segments that were handed to the sync thread, since the partition was opened. */
  #rolledCount = 0

  constructor(fs: FileSystem, assignment: PartitionAssignment, shared: SharedPartition, listeners: Listeners) {
    this.#fs = fs
    this.#assignment = assignment
    this.#shared = shared
    this.#listeners = listeners
  }

  /** Recovers the files. With `onFound` a writer of this partition died in this process, and what is behind its
   *  written point is shown. */
  open(onFound?: OnFound): PartitionLog {
    this.log = this.#open(onFound !== undefined, onFound === undefined, onFound)
    return this.log
  }

  #open(isResumed: boolean, tidy: boolean, onFound?: OnFound, hasSyncFailed = false): PartitionLog {
    const { topic, directory, partition, segmentBytes, segmentEntries, recovery, producers, watermark } =
      this.#assignment
    const { durability } = this.#assignment
    const { leaseEpoch } = this.#shared
    const log = PartitionLog.open({
      fs: this.#fs,
      directory,
      partition,
      segmentBytes,
      segmentEntries,
      recovery,
      now: Date.now,
      knownGood: isResumed ? this.#shared.written : undefined,
      tidy,
      hasSyncFailed,
      acknowledged: tidy ? watermark.synced : undefined,
      mayBeUnsynced: tidy && durability !== 'disk' && durability !== 'store',
      leaseEpoch: leaseEpoch === 0 ? undefined : leaseEpoch + 1,
      leaseEpochMin: this.#assignment.leaseEpochMin,
      onRecovered: onFound,
      producersSince: producers?.since,
      shared: this.wal,
      onRolled: (segment) => {
        this.#rolledCount++
        this.#listeners.onRolled(segment)
      },
    })
    const { cutBytes, kept, isProgressLost: producersLost } = log
    if (cutBytes > 0 || producersLost)
      this.#listeners.onRecovered({ type: 'recovered', topic, partition, cutBytes, kept, producersLost })
    for (const [id, producerEpoch] of producers?.epochs ?? []) log.producers.fence(id, producerEpoch)
    this.#shared.leaseEpoch = log.leaseEpoch
    return log
  }

  /** Whether full segments wait to be sealed: then a sync of the open one alone would promise too much. */
  get hasUnsealed(): boolean {
    return this.#shared.sealedCount !== this.#rolledCount
  }

  /** See `PartitionLog.fits`. */
  get stretch(): number {
    return this.#rolledCount - this.#shared.sealedCount > UNSEALED_MAX ? STRETCH : 1
  }

  /**
   * Cuts the files back to the acknowledged records, and opens them. Returns the error if that failed; the partition
   * then has no log until it succeeds. The caller holds the sync state and wants the cut, and the sync thread does
   * not use the files. `hasSyncFailed`: see `cutPartition`.
   */
  cutAndOpen(hasSyncFailed: boolean): CutFailure | undefined {
    const { log } = this
    this.log = undefined
    let failure: CutFailure | undefined
    let isUntouched = true
    try {
      log?.abandon()
      settleTicket(this.#fs, this.#assignment.directory, 'strict')
      isUntouched = false
      const durable = this.#shared.local
      cutPartition(this.#fs, this.#assignment.directory, durable, Date.now(), hasSyncFailed)
      this.log = this.#requireAll(this.#open(false, false, undefined, hasSyncFailed), durable.offset)
    } catch (error) {
      failure = { error, isUntouched }
    }
    this.#rolledCount = this.#shared.sealedCount
    return failure
  }

  /** Takes a log that has lost what was acknowledged without a sync for none: it would give those offsets once more. */
  #requireAll(log: PartitionLog, acknowledged: number): PartitionLog {
    if (log.offsetNext >= acknowledged) return log
    log.abandon()
    const { directory } = this.#assignment
    throw new WalrusError(
      'SEGMENT_CORRUPT',
      `${directory} ends at offset ${log.offsetNext}, and ${acknowledged} was acknowledged: the disk has lost unsynced records; close the log, and open it again`,
      { offset: log.offsetNext },
    )
  }

  get hasTicket(): boolean {
    return this.log?.wal?.hasTicket === true
  }

  /**
   * Before `close`. If a checkpoint's sync has just failed, no later one proves anything. Then the partition keeps its
   * ticket, and the write-ahead log is replayed for it.
   */
  abandonIfInDoubt(): void {
    if (!this.hasTicket) return
    this.#shared.waitWhileBusy()
    if (!this.#shared.isCutWanted) return
    this.log?.abandon()
    this.log = undefined
  }

  /** Gives back what is reserved ahead, where the disk lets it, and closes the files. */
  close(): void {
    const { log } = this
    this.log = undefined
    try {
      log?.close()
    } catch {
      // What could not be given back is zeros behind the data: the next open cuts them off.
    }
  }
}
