import type { LogLink } from '@walrus-log/actors/internal/log/store/store.js'
import {
  assert,
  backoffMs,
  CONFIG_FILE,
  type FileSystem,
  isDiskFull,
  isWalrusError,
  type SettledSegment,
  segmentFileName,
  systemErrorCode,
  WalrusError,
  withCode,
} from '@walrus-log/core'
import type {
  Manifest,
  ManifestChanges,
  ManifestUpdate,
  StoreClock,
  StoredFile,
  StoreWriter,
  WorkKind,
} from '../protocol/index.js'
import { faultOf } from '../store-faults.js'
import { isOutdated, outdatedError } from './cut-files.js'
import { Cutter, type MirrorCut } from './cutter.js'
import { partitionPath, REVISION_KEY, SETTINGS_KEY, settingsRevisionOf } from './layout.js'
import { Repairs } from './repairs.js'
import { readLocal, settledSegments } from './stored-files.js'

export interface Lag {
  /** How long the bucket has been out of date. */
  seconds: number
  /** Record bytes that are not in the bucket yet. */
  bytes: number
}

export type MirrorEvent =
  /** Emitted once per outage, per failing background task and per damaged topic, and once when the disk cannot be read. */
  | { type: 'store-failed'; error: WalrusError }
  /** All failures have cleared. */
  | { type: 'store-recovered' }
  | { type: 'store-fenced'; error: WalrusError }
  | { type: 'store-uploading'; bytes: number; bytesTotal: number }

export interface MirrorOptions {
  /** The real file system, which does not resolve stubs. */
  fs: FileSystem
  /** The namespace directory. */
  directory: string
  clock: StoreClock
  everyMs: number
  link: Pick<LogLink, 'localPoint' | 'takeNotices' | 'onWaiting' | 'committed' | 'fence'>
  /** Durably increases the directory's revision to at least `revisionMin`, and returns it. See `revisionOf`. */
  raiseRevision(revisionMin: number): number
  onEvent(event: MirrorEvent): void
  /** Called every `everyMs` while there is a lag, and after each commit. */
  onLag(lag: Lag): void
  /** Called when `settled` may return more segments. */
  onSettled(): void
  onProgress?(): void
  /** Called before a cut is uploaded. `hasDamage` is true if the cut skips topics. */
  onCut?(hasDamage: boolean): void
  /** Pauses or resumes compaction and compression. They are paused if they keep replacing files before those can be uploaded. */
  pauseRewrites?(isPaused: boolean): void
}

/** Stands in for a writer that the log could not wait for. */
export interface LateWriter {
  /** Why there is no writer yet. */
  error: unknown
  /** Makes one attempt. Rejects with `STORE_FENCED` if another host has taken over. */
  connect(): Promise<StoreWriter>
}

/** A component that fails and recovers independently. */
type Failing = WorkKind | 'connection' | 'disk' | 'check' | `topic ${string}`

interface Waiter {
  /** If undefined, the caller waits for all topics. */
  topic: string | undefined
  resolve(): void
  reject(error: Error): void
}

/** Progress is reported only for uploads of at least this size. */
const PROGRESS_BYTES_MIN = 64 * 1024 * 1024
const PROGRESS_EVERY_MS = 1000
/** Limit on bytes that the writer has read but not yet uploaded: four objects of 16 MiB. */
const IN_FLIGHT_BYTES_MAX = 64 * 1024 * 1024
/** If this many consecutive cuts become outdated before they are uploaded, the next cut waits for the timer. */
const OUTDATED_CUTS_MAX = 8
/** Rewrites pause after this many consecutive outdated cuts. */
const OUTDATED_CUTS_TO_PAUSE = 2
/** If this many cuts become outdated even with rewrites paused, the cause must be retention, so rewrites resume. */
const OUTDATED_CUTS_TO_RESUME = 32
const PAUSE_EVERY_MS = 200
/** The pause between two attempts of a late writer. */
const CONNECT_MS_MIN = 100
const CONNECT_MS_MAX = 5000

/**
 * Keeps a bucket up to date with a log that this process writes. Each round takes a cut and commits it. A round starts every `everyMs`, or
 * immediately if a caller is waiting. Calls that arrive during a round share the next one. Used by one thread.
 *
 * Invariants: one round at a time; an entry of `#waiting` is resolved only by a cut taken after it was added; `#end` is final.
 */
export class Mirror {
  readonly #options: MirrorOptions
  readonly #cutter: Cutter
  #writer: StoreWriter | undefined
  #repairs: Repairs | undefined
  #timer: { cancel(): void } | undefined
  /** Callers of `stored`, oldest first. */
  readonly #waiting: Waiter[] = []
  #isRoundRequested = false
  #isRunning = false
  /** Settings have changed, and no commit with a higher revision has succeeded since. */
  #isRevisionDue = false
  /** The reported error of each failing component. */
  readonly #failures = new Map<Failing, WalrusError>()
  #outdatedCount = 0
  /** The reason why the mirror has stopped. */
  #end: WalrusError | undefined
  #closing: Promise<void> | undefined
  #lagSinceMs: number | undefined
  /** The first round always reports the lag, to clear any lag left by a previous mirror. */
  #isLagReported = false
  #progressMs = 0
  #upload = { bytes: 0, bytesTotal: 0, reportedMs: 0, isReported: false }

  /** Does nothing until `start`. */
  constructor(options: MirrorOptions) {
    this.#options = options
    const manifest = () => this.#writer!.manifest
    this.#cutter = new Cutter(options, options.link, manifest, (bytes) => this.#onRead(bytes))
  }

  readonly writerHooks = {
    readLocal: (file: StoredFile, position: number, into: Uint8Array): boolean =>
      this.#writer !== undefined && readLocal(this.#options, file, position, into),
    onCommit: (update: ManifestUpdate): void => this.#onCommit(update),
    onLost: (): void => this.#requestRound(),
    onFailure: (error: unknown, work: WorkKind): void => {
      // The writer retries indefinitely. Meanwhile, retention and compaction must be able to free disk space.
      this.#cutter.release()
      this.#options.pauseRewrites?.(false)
      this.#fail(work, error)
    },
    onRecovered: (work: WorkKind): void => this.#recover(work),
    onProgress: (): void => this.#progress(),
    onFenced: (error: unknown): void => this.#fence(error),
  }

  /** Call this after the directory is restored and its write-ahead log replayed. The mirror takes ownership of the writer. */
  start(writer: StoreWriter): void {
    assert(this.#writer === undefined, 'a mirror starts once')
    if (this.#end !== undefined) throw this.#end
    this.#repairs = new Repairs(writer, this.#options.clock, {
      holdsBack: this.#cutter.holdsBack,
      onSettled: () => this.#options.onSettled(),
      onChecked: () => this.#recover('check'),
      onCheckFailed: (error) => this.#fail('check', error),
    })
    this.#writer = writer
    this.#options.link.onWaiting(() => this.hurry())
    this.#tick()
  }

  /** Like `start`. Until there is a writer, the lag grows and `stored` waits, as in an outage. Never rejects. */
  async startLate({ error, connect }: LateWriter): Promise<void> {
    if (systemErrorCode(error) === 'STORE_FENCED') return this.#fence(error)
    const { clock, everyMs, onLag } = this.#options
    const sinceMs = clock.nowMs()
    this.#lagSinceMs = sinceMs
    const reportLag = (): void => {
      this.#timer = clock.after(everyMs, reportLag)
      onLag({ seconds: (clock.nowMs() - sinceMs) / 1000, bytes: 0 })
    }
    reportLag()
    for (let attempts = 0; this.#end === undefined; attempts++) {
      try {
        const writer = await connect()
        if (this.#end !== undefined) return writer.abort()
        this.#timer?.cancel()
        return this.start(writer)
      } catch (error) {
        if (systemErrorCode(error) === 'STORE_FENCED') return this.#fence(error)
        this.#fail('connection', error)
      }
      await new Promise<void>((resolve) => clock.after(backoffMs(attempts, CONNECT_MS_MIN, CONNECT_MS_MAX), resolve))
    }
  }

  /** Starts a round immediately, or right after the current one. */
  hurry(): void {
    // If the disk is failing, leave the retry to the timer instead of retrying on every append.
    if (!this.#failures.has('disk')) this.#requestRound()
  }

  /**
   * Resolves once everything acknowledged before the call is in the bucket, waiting out any outage. If `topic` is given, damage in other
   * topics is ignored, and so are lost objects unless they block new records. This lets the topic still be opened and trimmed.
   */
  stored(topic?: string): Promise<void> {
    if (this.#end !== undefined) return Promise.reject(this.#end)
    return new Promise((resolve, reject) => {
      this.#waiting.push({ topic, resolve, reject })
      if (this.#repairs?.errorOf(topic) !== undefined) this.#repairs.retry()
      this.#requestRound()
    })
  }

  /** Returns those of the given segments that the manifest lists as settled. Makes no request. */
  settled(topic: string, partition: number, baseOffsets: readonly number[]): SettledSegment[] {
    const stored = this.#writer?.manifest.partitions.get(partitionPath(topic, partition))
    return stored === undefined || this.#end !== undefined ? [] : settledSegments(this.#options, stored, baseOffsets)
  }

  /**
   * Returns the settled segments that may be replaced by stubs, because their objects were recently verified. Checks the other segments in
   * the background, and then calls `onSettled`.
   */
  offloadable(topic: string, partition: number, baseOffsets: readonly number[]): SettledSegment[] {
    const files = this.#writer?.manifest.partitions.get(partitionPath(topic, partition))?.files
    return this.settled(topic, partition, baseOffsets).filter(({ baseOffset }) =>
      this.#repairs!.isPresent(files!.get(segmentFileName(baseOffset))!),
    )
  }

  /** Records that a reader could not find this object. */
  noteMissing(key: string): void {
    this.#writer?.noteLost([key])
  }

  /**
   * Commits the remaining changes and releases the lease. Call it after `start`, once the log's writers have stopped. Rejects if the upload
   * fails or makes no progress for `timeoutMs`. A failure to release the lease only emits `store-failed`.
   */
  close(timeoutMs: number): Promise<void> {
    this.#closing ??= this.#close(timeoutMs)
    return this.#closing
  }

  /**
   * Like `close`, if another process of this host continues the log. It keeps the lease, and leaves to that process whatever is not done
   * within `limitMs`. Never rejects.
   */
  async handOver(limitMs: number): Promise<void> {
    const timer = this.#options.clock.after(limitMs, () => this.abort())
    try {
      if (this.#writer === undefined || this.#failures.has('request')) return
      await this.stored()
      this.#stop(new WalrusError('CLOSED', 'the log is closed; open it again'))
      // Its checkpoint lists the garbage, which frequent takeovers would otherwise keep for ever.
      await this.#writer.close(true)
    } catch {
      // The successor meets the same failure, and reports it.
    } finally {
      timer.cancel()
      this.abort()
    }
  }

  /** Stops immediately, without further requests. */
  abort(reason = new WalrusError('CLOSED', 'the log is closed; open it again')): void {
    this.#stop(reason)
    this.#writer?.abort()
  }

  async #close(timeoutMs: number): Promise<void> {
    const { clock } = this.#options
    this.#progressMs = clock.nowMs()
    const watch = (): void => {
      const leftMs = this.#progressMs + timeoutMs - clock.nowMs()
      if (leftMs <= 0) this.abort(notStored(this.#options.directory, this.#cutter.lagBytes()))
      else watchdog = clock.after(leftMs, watch)
    }
    let watchdog = clock.after(timeoutMs, watch)
    try {
      this.#cutter.recheckOpenTopics()
      this.#cutter.retryDamaged()
      await this.stored()
    } finally {
      const canFree = this.#end === undefined
      this.#stop(new WalrusError('CLOSED', 'the log is closed; open it again'))
      if (canFree) await this.#writer?.close().catch((cause) => this.#reportUnreleasedLease(cause))
      watchdog.cancel()
      this.#writer?.abort()
    }
  }

  #reportUnreleasedLease(cause: unknown): void {
    if (this.#writer?.manifest.isClosed || this.#writer?.isFenced) return
    const message = `the lease on the object store of ${this.#options.directory} could not be freed; another host can take over when it has expired`
    this.#options.onEvent({ type: 'store-failed', error: new WalrusError('STORE_UNAVAILABLE', message, { cause }) })
  }

  #stop(reason: WalrusError): void {
    this.#end ??= reason
    this.#timer?.cancel()
    this.#cutter.release()
    this.#options.pauseRewrites?.(false)
    for (const { reject } of this.#waiting.splice(0)) reject(this.#end)
  }

  #tick(): void {
    const { clock, everyMs } = this.#options
    this.#timer = clock.after(everyMs, () => this.#tick())
    this.#cutter.retryDamaged()
    this.#repairs?.maybeRetry()
    if (this.#isRunning) {
      // Process the notices here too, or they would pile up during an outage.
      this.#cutter.takeNotices()
      // Subtract the bytes already sent, so that the lag falls during a long upload.
      const bytesSent = Math.max(this.#upload.bytes - IN_FLIGHT_BYTES_MAX, 0)
      this.#reportLag(Math.max(this.#cutter.lagBytes() - bytesSent, 0))
    }
    this.#requestRound()
  }

  #requestRound(): void {
    this.#isRoundRequested = true
    if (!this.#isRunning && this.#writer !== undefined) void this.#run(this.#writer)
  }

  async #run(writer: StoreWriter): Promise<void> {
    this.#isRunning = true
    while (this.#isRoundRequested && this.#end === undefined) {
      this.#isRoundRequested = false
      const count = this.#waiting.length
      try {
        const failureOf = await this.#round(writer)
        this.#countOutdated(0)
        for (const { topic, resolve, reject } of this.#waiting.splice(0, count)) {
          const failure = failureOf(topic)
          if (failure === undefined) resolve()
          else reject(this.#explained(failure))
        }
      } catch (error) {
        if (writer.isFenced) this.#fence(error)
        else if (isOutdated(error)) {
          this.#countOutdated(this.#outdatedCount + 1)
          this.#isRoundRequested = this.#outdatedCount % OUTDATED_CUTS_MAX !== 0
        } else if (this.#end === undefined) {
          this.#fail('disk', error)
          this.#reportLag()
          for (const { reject } of this.#waiting.splice(0, count)) reject(this.#explained(error))
        }
      }
    }
    this.#isRunning = false
  }

  #countOutdated(count: number): void {
    this.#outdatedCount = count % OUTDATED_CUTS_TO_RESUME
    this.#options.pauseRewrites?.(this.#end === undefined && this.#outdatedCount >= OUTDATED_CUTS_TO_PAUSE)
  }

  /** Runs one round. Resolves to a function that maps a topic to the error, if any, that its `stored` callers must get. */
  async #round(writer: StoreWriter): Promise<(topic: string | undefined) => unknown> {
    const { clock, link, onEvent } = this.#options
    const cutMs = clock.nowMs()
    const wasLagging = this.#lagSinceMs !== undefined
    this.#lagSinceMs ??= cutMs
    let cut = this.#takeCut()
    for (; cut === undefined; cut = this.#takeCut()) {
      await new Promise<void>((resolve) => clock.after(0, resolve))
      if (this.#end !== undefined) throw this.#end
    }
    const repairs = this.#repairs!
    this.#options.onCut?.(cut.damage.size > 0 || repairs.errors.size > 0)
    for (const [topic, error] of cut.damage) this.#fail(`topic ${topic}`, error)
    this.#upload = { bytes: 0, bytesTotal: cut.bytes, reportedMs: cutMs, isReported: false }
    try {
      const revised = this.#maybeRevise(cut.changes, writer.manifest)
      const changes = revised ? { ...cut.changes, state: [...(cut.changes?.state ?? []), revised] } : cut.changes
      // Yield even if there are no changes, so that callers from the same turn share the next round.
      await (changes && writer.commit(changes))
      if (revised?.[0] === REVISION_KEY) this.#isRevisionDue = false
    } finally {
      this.#cutter.release()
    }
    if (repairs.isDue) await this.#repair(writer, repairs)
    if (this.#end !== undefined) throw this.#end
    this.#progressMs = clock.nowMs()
    const damage = repairs.errors.size > 0 ? new Map([...repairs.errors, ...cut.damage]) : cut.damage
    for (const [topic, error] of repairs.errors) this.#fail(`topic ${topic}`, error)
    const withheld = new Set<string>()
    const points = cut.confirm((topic) => repairs.errorOf(topic) !== undefined && Boolean(withheld.add(topic)))
    const failureOf = (topic: string | undefined): unknown =>
      [...cut.damage].find(([damaged]) => topic === undefined || this.#cutter.holdsBack(damaged, topic))?.[1] ??
      (topic === undefined || withheld.has(topic) ? repairs.errorOf(topic) : undefined)
    if (points.length > 0) link.committed(points)
    if (this.#upload.isReported) onEvent({ type: 'store-uploading', bytes: cut.bytes, bytesTotal: cut.bytes })
    this.#recover('connection')
    this.#recover('disk')
    for (const failing of this.#failures.keys())
      if (failing.startsWith('topic ') && !damage.has(failing.slice('topic '.length))) this.#recover(failing)
    if (damage.size === 0) this.#lagSinceMs = undefined
    if (cut.changes === undefined && !wasLagging && this.#isLagReported) return failureOf
    const bytes = this.#cutter.lagBytes()
    if (bytes > 0) this.#lagSinceMs ??= cutMs
    this.#reportLag(bytes)
    return failureOf
  }

  /** Returns once `repairs` has examined every known loss. */
  async #repair(writer: StoreWriter, repairs: Repairs): Promise<void> {
    const lacking = repairs.errors
    do await repairs.run()
    while (writer.isRepairDue)
    // The log may have trimmed or rewritten a file since the cut, so a loss counts only if it persists in a later cut.
    if ([...repairs.errors.keys()].every((topic) => lacking.has(topic))) return
    repairs.retry()
    throw outdatedError(this.#options.directory)
  }

  /** The `state` entry for a new revision, if one is due. The directory is updated first, so that it never looks outdated after a crash. */
  #maybeRevise(changes: ManifestChanges | undefined, manifest: Manifest): [key: string, revision: string] | undefined {
    const settings = (changes?.state ?? []).filter(([key]) => key.endsWith(`/${CONFIG_FILE}`))
    this.#isRevisionDue ||= settings.some(([key]) => manifest.state.has(key))
    if (!this.#isRevisionDue && settings.length === 0) return undefined
    const revisionMin = settingsRevisionOf(manifest) + 1
    try {
      return [this.#isRevisionDue ? REVISION_KEY : SETTINGS_KEY, String(this.#options.raiseRevision(revisionMin))]
    } catch (error) {
      if (!isDiskFull(error)) throw error
      // The disk is full. Commit anyway, because space can be freed only after a commit. A later commit stores the revision.
      this.#isRevisionDue = true
      return settings.length > 0 ? [SETTINGS_KEY, String(revisionMin)] : undefined
    }
  }

  /** Returns undefined if it paused to let the writer renew its lease. */
  #takeCut(): MirrorCut | undefined {
    const { clock } = this.#options
    const untilMs = clock.nowMs() + PAUSE_EVERY_MS
    const cut = this.#cutter.take(() => clock.nowMs() >= untilMs)
    if (cut === undefined) this.#progress()
    return cut
  }

  #progress(): void {
    this.#progressMs = this.#options.clock.nowMs()
    this.#options.onProgress?.()
  }

  #reportLag(bytes = this.#cutter.lagBytes()): void {
    const nowMs = this.#options.clock.nowMs()
    this.#isLagReported = true
    this.#options.onLag({ seconds: (nowMs - (this.#lagSinceMs ?? nowMs)) / 1000, bytes })
  }

  #onRead(bytes: number): void {
    const upload = this.#upload
    const { bytesTotal } = upload
    this.#progress()
    upload.bytes = Math.min(upload.bytes + bytes, bytesTotal)
    if (bytesTotal < PROGRESS_BYTES_MIN || this.#progressMs - upload.reportedMs < PROGRESS_EVERY_MS) return
    upload.reportedMs = this.#progressMs
    upload.isReported = true
    this.#options.onEvent({ type: 'store-uploading', bytes: upload.bytes, bytesTotal })
  }

  #onCommit({ partitions }: ManifestUpdate): void {
    for (const [partition, names] of partitions) {
      const files = this.#writer?.manifest.partitions.get(partition)?.files
      for (const name of names) if (files?.get(name)?.isSettled) return this.#options.onSettled()
    }
  }

  #fail(failing: Failing, cause: unknown): void {
    const reported = this.#failures.get(failing)
    // Report the failure again if an outage turns into a permanent error, because such an error will not clear by itself.
    const isNowPermanent = failing === 'request' && faultOf(reported) === 'transient' && faultOf(cause) !== 'transient'
    if (this.#end !== undefined || (reported !== undefined && !isNowPermanent)) return
    const error = this.#explained(cause)
    this.#failures.set(failing, error)
    this.#options.onEvent({ type: 'store-failed', error })
  }

  #explained(cause: unknown): WalrusError {
    const error = withCode(cause)
    if (isWalrusError(error)) return error
    const message = `${this.#options.directory} cannot be read for the object store (${(error as Error).message}); this will be retried, but check the disk`
    return new WalrusError('STORE_UNAVAILABLE', message, { cause })
  }

  #recover(failing: Failing): void {
    if (this.#failures.delete(failing) && this.#failures.size === 0) this.#options.onEvent({ type: 'store-recovered' })
  }

  #fence(cause: unknown): void {
    if (this.#end !== undefined) return
    const error = new WalrusError(
      'STORE_FENCED',
      `another host has taken over the object store of ${this.#options.directory}, so this one can no longer write; close the log. Opening it again restores it from the store`,
      { cause },
    )
    this.#options.link.fence()
    this.abort(error)
    this.#options.onEvent({ type: 'store-fenced', error })
  }
}

function notStored(directory: string, bytes: number): WalrusError {
  return new WalrusError(
    'STORE_UNAVAILABLE',
    `the object store makes no progress, and may lack the last changes (about ${bytes} bytes of records); they are in ${directory}, so keep that directory and open it again with the store`,
  )
}
