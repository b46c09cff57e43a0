import {
  effectiveSegmentMs,
  isKeptForever,
  type KnownTimes,
  restBytesOf,
  SEGMENT_HEADER_BYTES,
  SEGMENT_MS_MAX,
  type TopicConfig,
  WalrusError,
} from '@walrus-log/core'
import { DueQueue } from '../../runtime/memory/due-queue.js'
import { HEADER_SEALED_SIGNAL_AT, SEALED_BITS_AT } from '../../runtime/memory/layout.js'
import type { Point, SharedMemory } from '../../runtime/memory/shared-memory.js'
import { SlotBits } from '../../runtime/memory/slot-bits.js'
import { writerOfSlot } from '../../runtime/memory/writer-word.js'
import { clearTimeout, performance, setTimeout } from '../../runtime/timers.js'
import type { PartitionPlace } from '../client/place.js'
import type { WriterEvent } from '../common/events.js'
import { SharedPartition } from '../common/shared-partition.js'
import { SyncState } from '../common/sync-state.js'
import type { ForgetReply } from '../pool/forget-task.js'
import type { ReaderPool } from '../pool/reader-pool.js'
import type { LogNotice } from '../store/store.js'
import { type FilterSettled, isOffloaded, Offloading, type OffloadState } from './offloading.js'
import { isRewritten, Rewriting } from './rewriting.js'

/** Failed maintenance is retried after this delay, or at the next seal. */
const RETRY_MS = 60_000

/** The retry delay of a rewrite that is waiting for the store's upload. */
const PAUSED_MS = 1000

/** The shortest timer delay. Work that is already due runs at once, without the timer. */
const PAUSE_MS_MIN = 50

/** The steps of a trim that only the partition's writer may take: see `StateCalls`. */
interface TrimmingWriters {
  raiseFirstOffset(place: PartitionPlace, offset: number): Promise<void>
  removeTrimmedRest(place: PartitionPlace): Promise<void>
}

/** Reads and durably raises the offset below which a partition's tombstones may be removed. */
export interface PurgedOffsets {
  get(place: PartitionPlace): number
  raise(place: PartitionPlace, topic: string, offset: number): Promise<void>
}

interface Watched {
  topic: string
  place: PartitionPlace
  shared: SharedPartition
  config: TopicConfig
  /** The seal count and the open segment's base offset, as of the last maintenance run. A new run is needed when either one changes. */
  sealedSeen: number
  baseSeen: number
  /** When the open segment that starts at `baseSeen` was first seen. */
  baseSeenMs: number
  /** When time-based retention and rolling are next due, or Infinity if never. */
  retainDueMs: number
  rollDueMs: number
  isQueued: boolean
  rewriting: Rewriting
  offload: OffloadState
  /** Serializes the partition's runs. */
  runs: Promise<unknown>
}

/**
 * Schedules retention, compaction, compression and offloading for the open partitions: after a seal, on a timer shared by all partitions,
 * or on request. The reader pool reads and removes the files, and the writers roll segments and store first offsets.
 *
 * Removal order: the new first offset is made durable (`partition.state`), then published in shared memory, and only then are files
 * removed. A reader that finds a file missing therefore also finds a first offset above its own.
 *
 * Invariants: a partition has one run at a time; until `close`, `#timerDueMs <= #due.nextMs` between calls.
 */
export class Maintenance {
  readonly #memory: SharedMemory
  readonly #pool: ReaderPool
  readonly #writers: TrimmingWriters
  readonly #purged: PurgedOffsets
  readonly #onEvent: (event: WriterEvent) => void
  readonly #watched = new Map<number, Watched>()
  /** Serializes rewrites, which leaves the pool's other threads free for readers. */
  #rewrites: Promise<unknown> = Promise.resolve()
  #signalSeen = 0
  readonly #sealedBits: SlotBits
  /** When each partition's next time-based task is due. */
  readonly #due = new DueQueue()
  #timer: NodeJS.Timeout | undefined
  #timerDueMs = Number.POSITIVE_INFINITY
  #isClosed = false
  #offloading: Offloading | undefined
  #notify: (notice: LogNotice) => void = () => {}
  #areRewritesPaused: () => boolean = () => false

  constructor(
    memory: SharedMemory,
    pool: ReaderPool,
    writers: TrimmingWriters,
    purged: PurgedOffsets,
    onEvent: (event: WriterEvent) => void,
  ) {
    this.#memory = memory
    this.#sealedBits = new SlotBits(memory.words, SEALED_BITS_AT)
    this.#pool = pool
    this.#writers = writers
    this.#purged = purged
    this.#onEvent = onEvent
  }

  /** For a log with a store. Must be called before any topic is watched. `notify` is called whenever records are removed or files are rewritten. */
  useStore(settled: FilterSettled, notify: (notice: LogNotice) => void, areRewritesPaused: () => boolean): void {
    this.#areRewritesPaused = areRewritesPaused
    this.#offloading = new Offloading(this.#pool, settled)
    this.#notify = notify
  }

  /** Called when a commit has made more segments eligible for offloading. */
  onSettled(): void {
    for (const watched of this.#watched.values()) if (watched.offload.isWaiting) this.#queue(watched)
  }

  /** Starts maintaining an open topic's partitions. Call it again when the settings change. */
  watch(config: TopicConfig, places: readonly PartitionPlace[]): void {
    for (const place of places) {
      const known = this.#watched.get(place.slot)
      if (known !== undefined) known.config = config
      else {
        this.#watched.set(place.slot, {
          topic: config.name,
          place,
          shared: new SharedPartition(this.#memory, place.slot),
          config,
          sealedSeen: -1,
          baseSeen: -1,
          baseSeenMs: performance.now(),
          retainDueMs: Number.POSITIVE_INFINITY,
          rollDueMs: Number.POSITIVE_INFINITY,
          isQueued: false,
          rewriting: new Rewriting(this.#offloading !== undefined),
          offload: { localFrom: 0, isWaiting: false },
          runs: Promise.resolve(),
        })
      }
      this.#sealedBits.include(place.slot)
      this.#queue(this.#watched.get(place.slot)!)
    }
  }

  /** Queues a run, because the records appended since the last seal may have pushed a segment over the retention limit. */
  queueRuns(places: readonly PartitionPlace[]): void {
    for (const { slot } of places) {
      const watched = this.#watched.get(slot)
      if (watched !== undefined) this.#queue(watched)
    }
  }

  /** Stops the maintenance of closed partitions, and waits for their runs. */
  async unwatch(slots: readonly number[]): Promise<void> {
    const ended = slots.map((slot) => this.#watched.get(slot)).filter((watched) => watched !== undefined)
    for (const slot of slots) this.#watched.delete(slot)
    for (const { rewriting } of ended) rewriting.stop()
    await Promise.allSettled(ended.map(({ runs }) => runs))
  }

  /** Checks whether a sync thread has sealed a segment. Must be called whenever the host's doorbell rings. */
  poll(): void {
    const signal = Atomics.load(this.#memory.words, HEADER_SEALED_SIGNAL_AT)
    if (signal === this.#signalSeen) return
    this.#signalSeen = signal
    this.#sealedBits.take(this.#onSealed)
  }

  readonly #onSealed = (slot: number): void => {
    const watched = this.#watched.get(slot)
    if (watched === undefined) return
    const { shared, sealedSeen, baseSeen } = watched
    if (sealedSeen === shared.sealedCount && baseSeen === shared.durable.baseOffset) return
    this.#queue(watched)
  }

  /** Removes the records before an offset or a time. Resolves to the new first offset. */
  trim(slot: number, before: number | { timestampMs: number }): Promise<number> {
    const watched = this.#watched.get(slot)
    if (this.#isClosed) return Promise.reject(new WalrusError('CLOSED', 'the log is closed; open it again'))
    if (watched === undefined)
      return Promise.reject(new WalrusError('UNKNOWN_TOPIC', 'the topic was deleted; check the list of topics'))
    // Interrupt any running rewrite, which will be repeated after the trim.
    watched.rewriting.stop()
    const trimmed = watched.runs.then(async () => {
      const plan = await this.#pool.store.forget({ ...this.#request(watched), step: 'trim', before })
      await this.#forgetBefore(watched, plan)
      return watched.shared.firstOffset
    })
    watched.runs = trimmed.catch(() => {})
    return trimmed
  }

  async close(): Promise<void> {
    this.#isClosed = true
    clearTimeout(this.#timer)
    await Promise.all([this.#pool.endCold(), this.unwatch([...this.#watched.keys()])])
  }

  /** Whether the partition needs no maintenance, and has never been trimmed. */
  #isIdle({ config, shared }: Watched): boolean {
    return isKeptForever(config) && !isRewritten(config) && !isOffloaded(config) && shared.firstOffset === 0
  }

  #queue(watched: Watched): void {
    if (watched.isQueued || this.#isClosed || this.#isIdle(watched)) return
    watched.isQueued = true
    watched.runs = watched.runs.then(async () => {
      watched.isQueued = false
      if (this.#isClosed || !this.#watched.has(watched.place.slot)) return
      try {
        await this.#run(watched)
        this.#rewriteLater(watched)
        await this.#offload(watched)
      } catch (error) {
        watched.retainDueMs = performance.now() + RETRY_MS
        // Postpone the roll too. Otherwise a roll that is already due would cause the failed run to be retried at once.
        watched.rollDueMs = Math.max(watched.rollDueMs, watched.retainDueMs)
        if (!this.#isClosed) this.#reportFailure(watched, error as Error)
      }
      this.#due.add(watched.place.slot, Math.min(watched.retainDueMs, watched.rollDueMs))
      this.#arm()
    })
  }

  /** Queues one rewrite step. The whole log runs one step at a time, and partitions take turns. */
  #rewriteLater(watched: Watched): void {
    const { rewriting } = watched
    if (rewriting.isQueued || this.#isClosed || !isRewritten(watched.config)) return
    rewriting.isQueued = true
    this.#rewrites = this.#rewrites.then(() => {
      watched.runs = watched.runs.then(() => this.#rewrite(watched))
      return watched.runs
    })
  }

  async #rewrite(watched: Watched): Promise<void> {
    const { rewriting, config, place } = watched
    rewriting.isQueued = false
    if (this.#isClosed || !this.#watched.has(place.slot) || !isRewritten(config)) return
    if (this.#areRewritesPaused()) {
      watched.retainDueMs = Math.min(watched.retainDueMs, performance.now() + PAUSED_MS)
      this.#due.add(place.slot, Math.min(watched.retainDueMs, watched.rollDueMs))
      return this.#arm()
    }
    let { retainDueMs } = watched
    try {
      const openBaseOffset = watched.shared.durable.baseOffset
      const segments = { partitionDirectory: place.directory, openBaseOffset }
      const { isMore, dueMs, error } = await rewriting.step(
        this.#pool,
        config,
        segments,
        knownTimes(watched, openBaseOffset),
        { offset: this.#purged.get(place), raise: (offset) => this.#raisePurged(watched, offset) },
        (rewritten) => this.#notify({ type: 'partition', topic: watched.topic, partition: place.partition, rewritten }),
      )
      if (error !== undefined) this.#reportFailure(watched, error)
      if (isMore) this.#rewriteLater(watched)
      retainDueMs = Math.min(retainDueMs, dueMs)
    } catch (error) {
      retainDueMs = Math.min(retainDueMs, performance.now() + RETRY_MS)
      if (!this.#isClosed) this.#reportFailure(watched, error as Error)
    }
    watched.retainDueMs = retainDueMs
    // Offload now, because segments may have been waiting for this step to compress them.
    await this.#offload(watched)
    this.#due.add(place.slot, Math.min(watched.retainDueMs, watched.rollDueMs))
    this.#arm()
  }

  /** A run must not wait for this: it is a change of the topic, and other changes wait for runs. */
  #raisePurged(watched: Watched, offset: number): void {
    this.#purged.raise(watched.place, watched.topic, offset).catch((error) => {
      if (this.#watched.has(watched.place.slot) && this.#memory.isOpen) this.#reportFailure(watched, error)
    })
  }

  /** Replaces segments with stubs. It is called during a maintenance run, so no trim or rewrite is in progress. Never rejects. */
  async #offload(watched: Watched): Promise<void> {
    const { config, place, rewriting, shared } = watched
    if (this.#offloading === undefined || !isOffloaded(config)) {
      watched.offload = { localFrom: 0, isWaiting: false }
      return
    }
    if (this.#isClosed || !this.#watched.has(place.slot)) return
    rewriting.stubsFrom = 0
    const open = shared.durable
    const times = knownTimes(watched, open.baseOffset)
    let pauseMs = RETRY_MS
    try {
      const request = { config, place, open, times, compressedTo: rewriting.compressedTo(config) }
      const { isMore, dueMs = Number.POSITIVE_INFINITY } = await this.#offloading.step(watched.offload, request)
      pauseMs = dueMs - Date.now()
      if (isMore) this.#queue(watched)
    } catch (error) {
      if (!this.#isClosed) this.#reportFailure(watched, error as Error)
    }
    watched.retainDueMs = Math.min(watched.retainDueMs, performance.now() + pauseMs)
  }

  #reportFailure({ topic, place }: Watched, error: Error): void {
    const writer = writerOfSlot(this.#memory.words, place.slot, place.writer)
    this.#onEvent({ type: 'maintenance-failed', writer, topic, partition: place.partition, error })
  }

  async #run(watched: Watched): Promise<void> {
    const { config } = watched
    watched.sealedSeen = watched.shared.sealedCount
    const request = this.#request(watched)
    const isNewBase = watched.baseSeen !== request.open.baseOffset
    if (isNewBase) watched.baseSeenMs = performance.now()
    watched.baseSeen = request.open.baseOffset
    const retention = config.retention ?? {}
    const times = knownTimes(watched, request.open.baseOffset)
    const seenMs = performance.now()
    // A failed write has ended the open segment. On a full disk the writer cannot start the next one, so the ended one must be able to expire.
    const { offset } = request.open
    const isEnded = new SyncState(this.#memory, watched.place.slot).isTruncateWanted
    const open = isEnded ? { baseOffset: offset, position: SEGMENT_HEADER_BYTES, offset } : request.open
    const plan = await this.#pool.store.forget({ ...request, open, step: 'retain', retention, times })
    watched.retainDueMs = plan.dueMs === undefined ? Number.POSITIVE_INFINITY : seenMs + plan.dueMs - times.nowMs
    await this.#forgetBefore(watched, plan)
    this.#rollByAge(watched, seenMs, isNewBase ? plan.openAgeMs : undefined)
  }

  async #forgetBefore(watched: Watched, { offsetFirst, isRaised }: ForgetReply): Promise<void> {
    const { shared, place } = watched
    if (isRaised) await this.#writers.raiseFirstOffset(place, offsetFirst)
    if (shared.raiseFirstOffset(offsetFirst)) {
      shared.setPublishWanted()
      shared.callWriter(place.writer)
    }
    if (offsetFirst === 0) return
    const notify = (): void => this.#notify({ type: 'partition', topic: watched.topic, partition: place.partition })
    // Notify the store before the removal too, in case the removal fails.
    if (isRaised) notify()
    const { removed, hasRest } = await this.#pool.store.forget({ ...this.#request(watched), step: 'remove' })
    if (removed > 0) notify()
    if (hasRest) await this.#writers.removeTrimmedRest(place).finally(notify)
  }

  /** Asks the writer to roll the open segment if it is older than `segmentMs`, and schedules the next check. */
  #rollByAge(watched: Watched, nowMs: number, ageMs: number | undefined): void {
    const segmentMs = effectiveSegmentMs(watched.config)
    if (segmentMs === undefined) {
      watched.rollDueMs = Number.POSITIVE_INFINITY
      return
    }
    // A segment with an implausible date has an infinite age and is rolled at once. Its age can then be bounded by the next segment's date.
    if (ageMs !== undefined) watched.rollDueMs = nowMs + segmentMs - ageMs
    else watched.rollDueMs = Math.min(watched.rollDueMs, nowMs + segmentMs)
    if (watched.rollDueMs > nowMs) return
    const { baseOffset, offset } = watched.shared.durable
    // An empty segment is not rolled, and counts as new.
    watched.rollDueMs = nowMs + segmentMs
    if (offset === baseOffset) return
    watched.shared.setRollWanted()
    watched.shared.callWriter(watched.place.writer)
  }

  /** Sets the shared timer for the earliest due task. It does not keep the process alive. */
  #arm(): void {
    const dueMs = this.#due.nextMs
    if (this.#isClosed || dueMs >= this.#timerDueMs) return
    clearTimeout(this.#timer)
    this.#timerDueMs = dueMs
    const pauseMs = Math.min(Math.max(dueMs - performance.now(), PAUSE_MS_MIN), SEGMENT_MS_MAX)
    this.#timer = setTimeout(() => this.#onTimer(), pauseMs)
    this.#timer.unref()
  }

  #onTimer(): void {
    this.#timerDueMs = Number.POSITIVE_INFINITY
    const nowMs = performance.now()
    for (let slot = this.#due.take(nowMs); slot !== undefined; slot = this.#due.take(nowMs)) {
      const watched = this.#watched.get(slot)
      if (watched === undefined) continue
      const dueMs = Math.min(watched.retainDueMs, watched.rollDueMs)
      if (dueMs <= nowMs) this.#queue(watched)
      else this.#due.add(slot, dueMs)
    }
    this.#arm()
  }

  #request({ place, shared, config }: Watched): { partitionDirectory: string; open: Point; restBytes: number } {
    return { partitionDirectory: place.directory, open: shared.durable, restBytes: restBytesOf(config) }
  }
}

/** The wall clock can jump, so it is used only to interpret the files' dates. All waiting uses the monotonic clock. */
function knownTimes({ config, baseSeen, baseSeenMs }: Watched, openBase: number): KnownTimes {
  const nowMs = Date.now()
  const openMs = openBase === baseSeen ? performance.now() - baseSeenMs : 0
  return { nowMs, topicCreatedMs: config.createdMs, openSinceMs: nowMs - openMs }
}
