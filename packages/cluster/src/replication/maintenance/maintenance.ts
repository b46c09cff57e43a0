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
import type { CleanupRequest, CleanupResult, RewriteRequest, Rewritten } from './maintenance-tasks.js'

/** What a replica's maintenance has its node do. */
export interface MaintenanceServices {
  dateMs(): number
  /** Each calls `done` once, and later. A rewrite that had no turn, because other partitions take long, has no result. */
  tidy(request: CleanupRequest, done: (result?: CleanupResult, error?: unknown) => void): void
  rewrite(request: RewriteRequest, done: (result?: Rewritten, error?: unknown) => void): void
  /** Ends the rewrite in flight before long. */
  stop(): void
  /** Asks the metadata to forget the records before; it comes back by `Replica.trim`. */
  trim(before: number): void
  failed(error: unknown): void
}

const LOOK_MS = 50
/** So long files are not lent that the replica has needed itself: a few beats. */
const RECLAIMED_MS = 1000
/** After a task that failed, a seal that found no room, or a trim that the metadata has not told of. */
const AGAIN_MS = 2000
const REWRITE_AGAIN_MS = 30_000
/** Segments that one task seals. */
const SEALS_MAX = 16
/** A producer without a name is forgotten so long after its last batch. A batch that it repeats later than that is stored again. */
export const NAMELESS_MS = 3 * 3600 * 1000
/** How often it is noted how far the log has come, to tell the age of batches by. */
const MARK_MS = NAMELESS_MS / 12

/**
 * Each replica maintains its own files, and only below the high watermark. Only the partition leader applies retention; the metadata
 * passes the result to all replicas.
 *
 * Invariant: tombstones are removed only below `log.purged`, which is raised after older records of their keys have gone.
 */
export class ReplicaMaintenance {
  readonly #partition: Replica
  readonly #services: MaintenanceServices
  #config: TopicConfig
  /** What the last task went by. Another one has something to do when these are others. */
  #seen = { first: 0, openBase: -1, isHolding: false }
  /** Since when `#seen.openBase` is known to take writes. */
  #openSinceMs = 0
  #lookAtMs = 0
  #tidyAtMs = Number.POSITIVE_INFINITY
  #sealAtMs = 0
  #rewriteAtMs = Number.POSITIVE_INFINITY
  #rollAtMs = Number.POSITIVE_INFINITY
  #compressedTo = 0
  /** Tasks of the two kinds take turns, where both are always due. */
  #hasTidied = false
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

  /** Since the last seal, as many records may have come as make a segment surplus. */
  look(): void {
    if (this.#config.retention !== undefined) this.#tidyAtMs = 0
  }

  /** To be called whenever the partition had its turn. */
  turn(): void {
    const { log, nowMs, failure } = this.#partition
    if (log.loan.isWanted) {
      log.loan.isWanted = false
      this.#lookAtMs = nowMs + RECLAIMED_MS
      this.#services.stop()
    }
    if (nowMs < this.#lookAtMs || log.loan.isOut || failure !== undefined) return
    this.#lookAtMs = nowMs + LOOK_MS
    this.#forgetNameless()
    this.#maybeRoll()
    if (this.#partition.failure !== undefined || log.hasUnsyncedRoll) return
    this.#notice()
    const isSealDue = nowMs >= this.#sealAtMs && log.rolled.length > 0 && log.rolled[0].offsetEnd <= log.synced
    const isTidyDue = isSealDue || nowMs >= this.#tidyAtMs
    if (nowMs >= this.#rewriteAtMs && (this.#hasTidied || !isTidyDue)) this.#rewrite()
    else if (isTidyDue) this.#tidy()
  }

  #notice(): void {
    const { log, committed, isHolding, nowMs } = this.#partition
    const { retention } = this.#config
    const [before, seen] = [this.#seen, { first: log.first, openBase: log.openPlace(committed).baseOffset, isHolding }]
    this.#seen = seen
    if (seen.first !== before.first || (isHolding && !before.isHolding && retention !== undefined)) this.#tidyAtMs = 0
    if (seen.openBase === before.openBase) return
    this.#openSinceMs = nowMs
    // The replica has started over.
    if (seen.openBase < before.openBase) this.#compressedTo = 0
    if (retention !== undefined || seen.first > 0 || effectiveSegmentMs(this.#config) !== undefined) this.#tidyAtMs = 0
    if (seen.openBase > 0) this.#rewriteAtMs = 0
  }

  get #times(): KnownTimes {
    const nowMs = this.#services.dateMs()
    const openSinceMs = nowMs - (this.#partition.nowMs - this.#openSinceMs)
    return { nowMs, topicCreatedMs: this.#config.createdMs, openSinceMs }
  }

  #tidy(): void {
    const partition = this.#partition
    const { log, committed, isHolding, nowMs } = partition
    const rolled = log.rolled.slice(0, SEALS_MAX).filter(({ offsetEnd }) => offsetEnd <= log.synced)
    const times = this.#times
    const retention = isHolding ? this.#config.retention : undefined
    this.#hasTidied = true
    this.#tidyAtMs = Number.POSITIVE_INFINITY
    log.lend()
    this.#services.tidy({ rolled, open: log.openPlace(committed), retention, times }, (tidied, error) => {
      log.loan.end()
      if (tidied?.sealed !== rolled.length) this.#sealAtMs = partition.nowMs + AGAIN_MS
      if (tidied === undefined) {
        this.#tidyAtMs = partition.nowMs + AGAIN_MS
        return this.#failed(error)
      }
      const { sealed, plan, openAgeMs = 0 } = tidied
      log.rolled.splice(0, sealed)
      if (sealed === SEALS_MAX) this.#lookAtMs = 0
      if (sealed > 0) this.#rewriteAtMs = 0
      const segmentMs = effectiveSegmentMs(this.#config)
      if (segmentMs !== undefined) this.#rollAtMs = nowMs + segmentMs - openAgeMs
      if (plan?.dueMs !== undefined) this.#tidyAtMs = Math.min(this.#tidyAtMs, nowMs + plan.dueMs - times.nowMs)
      if (plan === undefined || plan.offsetFirst <= partition.first) return
      this.#tidyAtMs = Math.min(this.#tidyAtMs, partition.nowMs + AGAIN_MS)
      this.#services.trim(plan.offsetFirst)
    })
  }

  /** Ends the segment that takes writes when it has come of age, so that it can be forgotten. An empty one is as good as a new one. */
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
    this.#hasTidied = false
    this.#rewriteAtMs = Number.POSITIVE_INFINITY
    if (compaction === undefined && compression === undefined) return
    // A task that failed may have sealed some of these. Their seal is repeated then, and has to find them as they were.
    const openBase = Math.min(this.#seen.openBase, log.rolled[0]?.baseOffset ?? Number.POSITIVE_INFINITY)
    log.lend()
    this.#services.rewrite({ openBase, times, compaction, compression }, (step, error) => {
      log.loan.end()
      if (step === undefined) {
        this.#rewriteAtMs = error === undefined ? 0 : partition.nowMs + REWRITE_AGAIN_MS
        return this.#failed(error)
      }
      const { done, isMore, dueMs, heldBelow = 0 } = step
      this.#compressedTo = done
      this.#rewriteAtMs = isMore ? 0 : nowMs + dueMs - times.nowMs
      // A follower that is catching up below it would have to start over.
      if (heldBelow > log.purged && !partition.isRefilling) partition.withFiles(() => log.setPurged(heldBelow))
      this.#failed(step.error && decodeError(step.error))
    })
  }

  #failed(error: unknown): void {
    if (error === undefined) return
    const partition = this.#partition
    // What is damaged here is fetched again from another replica.
    if (systemErrorCode(error) !== 'SEGMENT_CORRUPT' || partition.lease?.copies.length === 1)
      return this.#services.failed(error)
    partition.withFiles(() => {
      throw error
    })
  }

  #forgetNameless(): void {
    const { log, committed, nowMs } = this.#partition
    const marks = this.#marks
    if (marks.length > 0 && nowMs < marks.at(-1)!.atMs + MARK_MS) return
    marks.push({ atMs: nowMs, committed })
    const old = marks.findLastIndex(({ atMs }) => atMs + NAMELESS_MS <= nowMs)
    if (old >= 0) log.producers.forgetNameless(marks.splice(0, old + 1)[old].committed)
  }
}
