import type { LogLink } from '@walrus-log/actors'
import {
  assert,
  CONFIG_FILE,
  type FileSystem,
  isDiskFull,
  isWalrusError,
  type SettledSegment,
  segmentFileName,
  WalrusError,
  withCode,
} from '@walrus-log/core'
import type { Changes, Manifest, StoreClock, StoredFile, Update, Work, Writer } from '../protocol/index.js'
import { faultOf } from '../store-faults.js'
import { isOutdated, outdated } from './cut-files.js'
import { type Cut, Cutter } from './cutter.js'
import { holdsBack } from './damaged-topics.js'
import { partitionPath, REVISION_KEY, SETTINGS_KEY, settingsRevisionOf } from './layout.js'
import { Repairs } from './repairs.js'
import { readLocal, settledSegments } from './stored-files.js'

export interface Lag {
  /** For how long the bucket has lacked something. */
  seconds: number
  /** Bytes of records that it lacks. */
  bytes: number
}

export type MirrorEvent =
  /** Once per outage, per failing background task and per damaged topic, and once when the disk cannot be read. */
  | { type: 'store-failed'; error: WalrusError }
  /** All that had failed has succeeded. */
  | { type: 'store-recovered' }
  | { type: 'store-fenced'; error: WalrusError }
  | { type: 'store-uploading'; bytes: number; bytesTotal: number }

export interface MirrorOptions {
  /** Must show stubs as they are on the disk. */
  fs: FileSystem
  /** The namespace's. */
  directory: string
  clock: StoreClock
  everyMs: number
  link: Pick<LogLink, 'localPoint' | 'takeNotices' | 'onWaiting' | 'committed' | 'fence'>
  /** Raises the directory's revision durably, at least to `revisionMin`, and returns it. See `revisionOf`. */
  raiseRevision(revisionMin: number): number
  onEvent(event: MirrorEvent): void
  /** Called every `everyMs` while there is a lag, and after each commit. */
  onLag(lag: Lag): void
  /** `settled` may have more to tell. */
  onSettled(): void
  /** The upload of a cut has advanced. */
  onProgress?(): void
  /** A cut is about to be uploaded. `hasDamage`: it leaves topics out. */
  onCut?(hasDamage: boolean): void
  /** While cuts keep losing files before their upload, the log must not compact or compress. */
  pauseRewrites?(isPaused: boolean): void
}

/** What can fail, and recover, by itself. */
type Failing = Work | 'disk' | 'check' | `topic ${string}`

interface Waiter {
  /** Undefined: it waits for all topics. */
  topic: string | undefined
  resolve(): void
  reject(error: Error): void
}

/** A smaller upload reports no progress. */
const PROGRESS_BYTES_MIN = 64 * 1024 * 1024
const PROGRESS_EVERY_MS = 1000
/** The writer reads at most this much ahead of what the store has taken: four objects of 16 MiB. */
const IN_FLIGHT_BYTES_MAX = 64 * 1024 * 1024
/** After so many cuts in a row have lost a file before its upload, the next one waits for the timer. */
const OUTDATED_CUTS_MAX = 8
/** Rewrites pause after this many such cuts. */
const OUTDATED_CUTS_TO_PAUSE = 2
/** If this many have failed all the same, retention is the cause, and rewrites get a turn. */
const OUTDATED_CUTS_TO_RESUME = 32
const PAUSE_EVERY_MS = 200

/**
 * Keeps a bucket up to date with a log that this process writes. A round takes a cut and commits it. One begins every `everyMs`, and
 * at once if something waits for it; whatever comes during a round shares the next one. One thread uses it.
 *
 * Invariants: one round at a time; each of `#waiting` is resolved only by a cut taken after it came; `#end` is final.
 */
export class Mirror {
  readonly #options: MirrorOptions
  readonly #cutter: Cutter
  #writer: Writer | undefined
  #repairs: Repairs | undefined
  #timer: { cancel(): void } | undefined
  /** Callers of `stored`, oldest first. */
  readonly #waiting: Waiter[] = []
  #isWanted = false
  #isRunning = false
  /** Settings have changed, and no commit with a higher revision has succeeded since. */
  #isRevisionDue = false
  /** With the error that was reported. */
  readonly #failures = new Map<Failing, WalrusError>()
  #outdatedCount = 0
  /** Why there will be no more rounds. */
  #end: WalrusError | undefined
  #closing: Promise<void> | undefined
  #lagSinceMs: number | undefined
  /** A mirror that replaces another one ends the lag of that. */
  #isLagTold = false
  #progressMs = 0
  #upload = { bytes: 0, bytesTotal: 0, toldMs: 0, isTold: false }

  /** Does nothing until `start`. */
  constructor(options: MirrorOptions) {
    this.#options = options
    const manifest = () => this.#writer!.manifest
    this.#cutter = new Cutter(options, options.link, manifest, (bytes) => this.#onRead(bytes))
  }

  /** For the options of `Writer.open`. */
  readonly writerHooks = {
    readLocal: (file: StoredFile, position: number, into: Uint8Array): boolean =>
      this.#writer !== undefined && readLocal(this.#options, file, position, into),
    onCommit: (update: Update): void => this.#onCommit(update),
    onLost: (): void => this.#want(),
    onFailure: (error: unknown, work: Work): void => {
      // The writer retries for as long as it takes. Meanwhile retention and compaction must be able to free the disk.
      this.#cutter.release()
      this.#options.pauseRewrites?.(false)
      this.#fail(work, error)
    },
    onRecovered: (work: Work): void => this.#recover(work),
    onProgress: (): void => this.#progress(),
    onFenced: (error: unknown): void => this.#fence(error),
  }

  /** The directory is restored and its write-ahead log replayed. From here on, the mirror closes the writer. */
  start(writer: Writer): void {
    assert(this.#writer === undefined, 'a mirror starts once')
    if (this.#end !== undefined) throw this.#end
    this.#repairs = new Repairs(writer, this.#options.clock, {
      onSettled: () => this.#options.onSettled(),
      onChecked: () => this.#recover('check'),
      onCheckFailed: (error) => this.#fail('check', error),
    })
    this.#writer = writer
    this.#options.link.onWaiting(() => this.hurry())
    this.#tick()
  }

  /** Begins a round at once, or right after the current one. */
  hurry(): void {
    // A failing disk is tried again by the timer, not by every append.
    if (!this.#failures.has('disk')) this.#want()
  }

  /**
   * Resolves when the bucket has all that was acknowledged before the call. Waits through outages. With `topic`, ignores damage in
   * others, and a lost object unless that holds back new records: the topic must open, so that it can be trimmed.
   */
  stored(topic?: string): Promise<void> {
    if (this.#end !== undefined) return Promise.reject(this.#end)
    return new Promise((resolve, reject) => {
      this.#waiting.push({ topic, resolve, reject })
      if (this.#repairs?.errorOf(topic) !== undefined) this.#repairs.retry()
      this.#want()
    })
  }

  /** Those of a partition's segments that the manifest has settled. Makes no request. */
  settled(topic: string, partition: number, baseOffsets: readonly number[]): SettledSegment[] {
    const stored = this.#writer?.manifest.partitions.get(partitionPath(topic, partition))
    return stored === undefined || this.#end !== undefined ? [] : settledSegments(this.#options, stored, baseOffsets)
  }

  /** Those of `settled` that a stub may replace, because their objects have just been seen. The others are looked for, and `onSettled` follows. */
  offloadable(topic: string, partition: number, baseOffsets: readonly number[]): SettledSegment[] {
    const files = this.#writer?.manifest.partitions.get(partitionPath(topic, partition))?.files
    return this.settled(topic, partition, baseOffsets).filter(({ baseOffset }) =>
      this.#repairs!.isPresent(files!.get(segmentFileName(baseOffset))!),
    )
  }

  /** A reader has not found this object. */
  noteMissing(key: string): void {
    this.#writer?.noteLost([key])
  }

  /**
   * Commits the rest and frees the lease. Call it after `start`, when the log's writers have stopped. Rejects unless the bucket has
   * everything, at the latest after `timeoutMs` without progress. If only the lease could not be freed, it tells `store-failed`.
   */
  close(timeoutMs: number): Promise<void> {
    this.#closing ??= this.#close(timeoutMs)
    return this.#closing
  }

  /** Stops at once, without a request. */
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
      if (canFree) await this.#writer?.close().catch((cause) => this.#tellLeaseKept(cause))
      watchdog.cancel()
      this.#writer?.abort()
    }
  }

  #tellLeaseKept(cause: unknown): void {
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
      // Or they would pile up during an outage.
      this.#cutter.takeNotices()
      // So that the lag falls while a backlog is uploaded.
      const bytesSent = Math.max(this.#upload.bytes - IN_FLIGHT_BYTES_MAX, 0)
      this.#tellLag(Math.max(this.#cutter.lagBytes() - bytesSent, 0))
    }
    this.#want()
  }

  #want(): void {
    this.#isWanted = true
    if (!this.#isRunning && this.#writer !== undefined) void this.#run(this.#writer)
  }

  async #run(writer: Writer): Promise<void> {
    this.#isRunning = true
    while (this.#isWanted && this.#end === undefined) {
      this.#isWanted = false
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
          this.#isWanted = this.#outdatedCount % OUTDATED_CUTS_MAX !== 0
        } else if (this.#end === undefined) {
          this.#fail('disk', error)
          this.#tellLag()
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

  /** Resolves to a function that tells why a caller of `stored` fails, if it does. */
  async #round(writer: Writer): Promise<(topic: string | undefined) => unknown> {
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
    this.#upload = { bytes: 0, bytesTotal: cut.bytes, toldMs: cutMs, isTold: false }
    try {
      const revised = this.#maybeRevise(cut.changes, writer.manifest)
      const changes = revised ? { ...cut.changes, state: [...(cut.changes?.state ?? []), revised] } : cut.changes
      // Also without changes it yields, so that the callers of one turn share the next round.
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
      [...cut.damage].find(([damaged]) => topic === undefined || holdsBack(damaged, topic))?.[1] ??
      (topic === undefined || withheld.has(topic) ? repairs.errorOf(topic) : undefined)
    if (points.length > 0) link.committed(points)
    if (this.#upload.isTold) onEvent({ type: 'store-uploading', bytes: cut.bytes, bytesTotal: cut.bytes })
    this.#recover('disk')
    for (const failing of this.#failures.keys())
      if (failing.startsWith('topic ') && !damage.has(failing.slice('topic '.length))) this.#recover(failing)
    if (damage.size === 0) this.#lagSinceMs = undefined
    if (cut.changes === undefined && !wasLagging && this.#isLagTold) return failureOf
    const bytes = this.#cutter.lagBytes()
    if (bytes > 0) this.#lagSinceMs ??= cutMs
    this.#tellLag(bytes)
    return failureOf
  }

  /** Ends with no known loss that `repairs` has not looked at. */
  async #repair(writer: Writer, repairs: Repairs): Promise<void> {
    const lacking = repairs.errors
    do await repairs.run()
    while (writer.isRepairDue)
    // The log may have trimmed or rewritten a file since the cut. A loss counts only if it outlasts a later cut.
    if ([...repairs.errors.keys()].every((topic) => lacking.has(topic))) return
    repairs.retry()
    throw outdated(this.#options.directory)
  }

  /** The entry of a new revision, if one is due. The directory gets it first, so that a crash never makes it look like an earlier copy. */
  #maybeRevise(changes: Changes | undefined, manifest: Manifest): [key: string, revision: string] | undefined {
    const settings = (changes?.state ?? []).filter(([key]) => key.endsWith(`/${CONFIG_FILE}`))
    this.#isRevisionDue ||= settings.some(([key]) => manifest.state.has(key))
    if (!this.#isRevisionDue && settings.length === 0) return undefined
    const revisionMin = settingsRevisionOf(manifest) + 1
    try {
      return [this.#isRevisionDue ? REVISION_KEY : SETTINGS_KEY, String(this.#options.raiseRevision(revisionMin))]
    } catch (error) {
      if (!isDiskFull(error)) throw error
      // Commits are what frees a full disk, so they go on, and a later one brings the revision.
      this.#isRevisionDue = true
      return settings.length > 0 ? [SETTINGS_KEY, String(revisionMin)] : undefined
    }
  }

  /** Undefined: it has paused, so that the writer can renew its lease. */
  #takeCut(): Cut | undefined {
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

  #tellLag(bytes = this.#cutter.lagBytes()): void {
    const nowMs = this.#options.clock.nowMs()
    this.#isLagTold = true
    this.#options.onLag({ seconds: (nowMs - (this.#lagSinceMs ?? nowMs)) / 1000, bytes })
  }

  #onRead(bytes: number): void {
    const upload = this.#upload
    const { bytesTotal } = upload
    this.#progress()
    upload.bytes = Math.min(upload.bytes + bytes, bytesTotal)
    if (bytesTotal < PROGRESS_BYTES_MIN || this.#progressMs - upload.toldMs < PROGRESS_EVERY_MS) return
    upload.toldMs = this.#progressMs
    upload.isTold = true
    this.#options.onEvent({ type: 'store-uploading', bytes: upload.bytes, bytesTotal })
  }

  #onCommit({ partitions }: Update): void {
    for (const [partition, names] of partitions) {
      const files = this.#writer?.manifest.partitions.get(partition)?.files
      for (const name of names) if (files?.get(name)?.isSettled) return this.#options.onSettled()
    }
  }

  #fail(failing: Failing, cause: unknown): void {
    const told = this.#failures.get(failing)
    // An outage that turns into a refusal is reported again, because it will not end by itself.
    const isGraver = failing === 'request' && faultOf(told) === 'transient' && faultOf(cause) !== 'transient'
    if (this.#end !== undefined || (told !== undefined && !isGraver)) return
    const error = this.#explained(cause)
    this.#failures.set(failing, error)
    this.#options.onEvent({ type: 'store-failed', error })
  }

  #explained(cause: unknown): WalrusError {
    const error = withCode(cause)
    if (isWalrusError(error)) return error
    const message = `${this.#options.directory} cannot be read for the object store (${(error as Error).message}); this is retried, but check the disk`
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
