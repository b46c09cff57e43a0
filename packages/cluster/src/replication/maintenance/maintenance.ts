// Decides when a replica's full segments are sealed, removed, compacted and compressed. Another thread does the work, one task at a time.

import {
  DELETE_GRACE_MS_DEFAULT,
  decodeError,
  effectiveSegmentMs,
  type KnownTimes,
  systemErrorCode,
  type TopicConfig,
} from '@walrus-log/core'
import type { Replica } from '../replica.js'
import type { CleanupRequest, CleanupResult, RewriteRequest, RewriteResult } from './maintenance-tasks.js'

/** The services that the node provides for a replica's maintenance. */
export interface MaintenanceServices {
  dateMs(): number
  /** Both tasks call `done` once, asynchronously. A rewrite has no result if other partitions' tasks kept it from running. */
  cleanUp(request: CleanupRequest, done: (result?: CleanupResult, error?: unknown) => void): void
  rewrite(request: RewriteRequest, done: (result?: RewriteResult, error?: unknown) => void): void
  /** Asks the running rewrite to stop soon. */
  stop(): void
  /** Requests a trim from the metadata. The result arrives through `Replica.trim`. */
  trim(before: number): void
  failed(error: unknown): void
}

const CHECK_MS = 50
/** How long maintenance pauses after the replica has reclaimed its files. */
const RECLAIMED_MS = 1000
/** The retry delay after a task fails, a seal runs out of space, or the metadata does not confirm a trim. */
const RETRY_MS = 2000
const REWRITE_RETRY_MS = 30_000
/** The maximum number of segments that one task seals. */
const SEALS_MAX = 16
/** How long an unnamed producer is remembered after its last batch. If it resends a batch after that, the batch is stored twice. */
export const UNNAMED_PRODUCER_MS = 3 * 3600 * 1000
/** How often the committed offset is sampled, to estimate the age of batches. */
const MARK_MS = UNNAMED_PRODUCER_MS / 12

/**
 * Each replica maintains its own files, and only below the high watermark. Only the partition leader applies retention; the metadata passes
 * the result to all replicas.
 *
 * Invariant: tombstones are removed only below `log.purged`, which is raised after the older records with their keys have been removed.
 */
export class ReplicaMaintenance {
  readonly #partition: Replica
  readonly #services: MaintenanceServices
  #config: TopicConfig
  /** The state at the last check. A change may make another task due. */
  #seen = { first: 0, openBase: -1, isLeader: false }
  /** When this replica first saw that the segment at `#seen.openBase` was the open one. */
  #openSinceMs = 0
  #checkAtMs = 0
  #cleanupAtMs = Number.POSITIVE_INFINITY
  #sealAtMs = 0
  #rewriteAtMs = Number.POSITIVE_INFINITY
  #rollAtMs = Number.POSITIVE_INFINITY
  #compressedTo = 0
  /** Makes cleanups and rewrites alternate if both are always due. */
  #wasCleanupLast = false
  readonly #marks: { atMs: number; committed: number }[] = []

  constructor(partition: Replica, config: TopicConfig, services: MaintenanceServices) {
    this.#partition = partition
    this.#config = config
    this.#services = services
  }

  configure(config: TopicConfig): void {
    this.#config = config
    this.#rollAtMs = Number.POSITIVE_INFINITY
    this.#seen = { ...this.#seen, openBase: -1 }
  }

  /** Schedules a retention check, because records appended since the last seal may have pushed a segment over the limit. */
  checkRetention(): void {
    if (this.#config.retention !== undefined) this.#cleanupAtMs = 0
  }

  /** Call after each turn of the replica. */
  turn(): void {
    const { log, nowMs, failure } = this.#partition
    if (log.maintenanceLock.isWanted) {
      log.maintenanceLock.isWanted = false
      this.#checkAtMs = nowMs + RECLAIMED_MS
      this.#services.stop()
    }
    if (nowMs < this.#checkAtMs || log.maintenanceLock.isHeld || failure !== undefined) return
    this.#checkAtMs = nowMs + CHECK_MS
    this.#forgetUnnamed()
    this.#maybeRoll()
    if (this.#partition.failure !== undefined || log.hasUnsyncedRoll) return
    this.#detectChanges()
    const isSealDue = nowMs >= this.#sealAtMs && log.rolled.length > 0 && log.rolled[0].offsetEnd <= log.synced
    const isCleanupDue = isSealDue || nowMs >= this.#cleanupAtMs
    if (nowMs >= this.#rewriteAtMs && (this.#wasCleanupLast || !isCleanupDue)) this.#rewrite()
    else if (isCleanupDue) this.#cleanUp()
  }

  #detectChanges(): void {
    const { log, committed, isLeader, nowMs } = this.#partition
    const { retention } = this.#config
    const [before, seen] = [this.#seen, { first: log.first, openBase: log.openPlace(committed).baseOffset, isLeader }]
    this.#seen = seen
    if (seen.first !== before.first || (isLeader && !before.isLeader && retention !== undefined)) this.#cleanupAtMs = 0
    if (seen.openBase === before.openBase) return
    this.#openSinceMs = nowMs
    // A lower base offset means that the replica's log was reset, so compression starts over.
    if (seen.openBase < before.openBase) this.#compressedTo = 0
    if (retention !== undefined || seen.first > 0 || effectiveSegmentMs(this.#config) !== undefined)
      this.#cleanupAtMs = 0
    if (seen.openBase > 0) this.#rewriteAtMs = 0
  }

  get #times(): KnownTimes {
    const nowMs = this.#services.dateMs()
    const openSinceMs = nowMs - (this.#partition.nowMs - this.#openSinceMs)
    return { nowMs, topicCreatedMs: this.#config.createdMs, openSinceMs }
  }

  #cleanUp(): void {
    const partition = this.#partition
    const { log, committed, isLeader, nowMs } = partition
    const rolled = log.rolled.slice(0, SEALS_MAX).filter(({ offsetEnd }) => offsetEnd <= log.synced)
    const times = this.#times
    const retention = isLeader ? this.#config.retention : undefined
    this.#wasCleanupLast = true
    this.#cleanupAtMs = Number.POSITIVE_INFINITY
    log.lend()
    const request = { rolled, open: log.openPlace(committed), retention, times, restBytes: log.restBytes }
    this.#services.cleanUp(request, (result, error) => {
      log.maintenanceLock.end()
      if (result?.sealed !== rolled.length) this.#sealAtMs = partition.nowMs + RETRY_MS
      if (result === undefined) {
        this.#cleanupAtMs = partition.nowMs + RETRY_MS
        return this.#failed(error)
      }
      const { sealed, plan, openAgeMs = 0 } = result
      log.rolled.splice(0, sealed)
      if (result.hasRest) partition.withFiles(() => log.removeTrimmedRest())
      if (sealed === SEALS_MAX) this.#checkAtMs = 0
      if (sealed > 0) this.#rewriteAtMs = 0
      const segmentMs = effectiveSegmentMs(this.#config)
      if (segmentMs !== undefined) this.#rollAtMs = nowMs + segmentMs - openAgeMs
      if (plan?.dueMs !== undefined) this.#cleanupAtMs = Math.min(this.#cleanupAtMs, nowMs + plan.dueMs - times.nowMs)
      if (plan === undefined || plan.offsetFirst <= partition.first) return
      this.#cleanupAtMs = Math.min(this.#cleanupAtMs, partition.nowMs + RETRY_MS)
      this.#services.trim(plan.offsetFirst)
    })
  }

  /** Rolls the open segment once it reaches its maximum age, so that retention can delete it. An empty segment counts as new. */
  #maybeRoll(): void {
    const { log, nowMs } = this.#partition
    if (nowMs < this.#rollAtMs) return
    this.#rollAtMs = nowMs + (effectiveSegmentMs(this.#config) ?? Number.POSITIVE_INFINITY)
    this.#partition.withFiles(() => log.roll())
  }

  #rewrite(): void {
    const partition = this.#partition
    const { log, nowMs } = partition
    const { cleanup, deleteGraceMs = DELETE_GRACE_MS_DEFAULT, compression: method = 'none' } = this.#config
    const compaction = cleanup === 'compact' ? { deleteGraceMs, tombstonesBelow: log.purged } : undefined
    const compression = method === 'none' ? undefined : { method, done: this.#compressedTo }
    const times = this.#times
    this.#wasCleanupLast = false
    this.#rewriteAtMs = Number.POSITIVE_INFINITY
    if (compaction === undefined && compression === undefined) return
    // Do not rewrite segments in `rolled`. A failed task may have sealed some of them, but they will be sealed again.
    const openBase = Math.min(this.#seen.openBase, log.rolled[0]?.baseOffset ?? Number.POSITIVE_INFINITY)
    log.lend()
    this.#services.rewrite({ openBase, times, compaction, compression }, (step, error) => {
      log.maintenanceLock.end()
      if (compaction !== undefined) partition.withFiles(() => log.forgetMerged())
      if (step === undefined) {
        this.#rewriteAtMs = error === undefined ? 0 : partition.nowMs + REWRITE_RETRY_MS
        return this.#failed(error)
      }
      const { done, isMore, dueMs, heldBelow = 0 } = step
      this.#compressedTo = done
      this.#rewriteAtMs = isMore ? 0 : nowMs + dueMs - times.nowMs
      // Do not raise `purged` while a follower is catching up below that offset, because the follower would have to start over.
      if (heldBelow > log.purged && !partition.isRefilling) partition.withFiles(() => log.setPurged(heldBelow))
      this.#failed(step.error && decodeError(step.error))
    })
  }

  #failed(error: unknown): void {
    if (error === undefined) return
    const partition = this.#partition
    // Failing the replica causes the corrupt records to be fetched again from another replica.
    if (systemErrorCode(error) !== 'SEGMENT_CORRUPT' || partition.lease?.copies.length === 1)
      return this.#services.failed(error)
    partition.withFiles(() => {
      throw error
    })
  }

  #forgetUnnamed(): void {
    const { log, committed, nowMs } = this.#partition
    const marks = this.#marks
    if (marks.length > 0 && nowMs < marks.at(-1)!.atMs + MARK_MS) return
    marks.push({ atMs: nowMs, committed })
    const old = marks.findLastIndex(({ atMs }) => atMs + UNNAMED_PRODUCER_MS <= nowMs)
    if (old >= 0) log.producers.expireUnnamed(marks.splice(0, old + 1)[old].committed)
  }
}
