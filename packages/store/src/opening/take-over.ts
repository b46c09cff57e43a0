// Opens a log in a bucket for writing: chooses an action, waits for the lease, fences the previous writer, and restores the directory.
//
// The note is written before the fence, so that after a crash the directory recognizes its own fence, and never mistakes it for proof that
// stale records are current. Nothing else in the directory changes until the fence has succeeded.

import path from 'node:path'
import { crc32 } from 'node:zlib'
import type { StoreEvent } from '@walrus-log/actors'
import type { StoreRequest } from '@walrus-log/actors/internal/log/store/store.js'
import {
  assert,
  CONFIG_FILE,
  ensureLogId,
  type FileSystem,
  GIT_IGNORE_FILE,
  isDiskFull,
  isName,
  LOCK_FILE,
  LOG_ID_FILE,
  loadLogId,
  noteLoss,
  publishFile,
  RESERVE_FILE,
  readWholeFile,
  replayWal,
  SHARED_FOLDER,
  STORE_NOTE,
  systemErrorCode,
  WATERMARKS_FILE,
  WalrusError,
} from '@walrus-log/core'
import { CHECKS_PREFIX, requireAtomicWrites } from '../check-store.js'
import type { LateWriter } from '../mirror/index.js'
import { DAMAGED_KEY, revisionOf, settingsRevisionOf } from '../mirror/layout.js'
import type { ObjectStore } from '../object-store.js'
import {
  type Manifest,
  type StoreClock,
  StoreFollower,
  StoreWriter,
  type StoreWriterOptions,
} from '../protocol/index.js'
import { faultOf } from '../store-faults.js'
import { catchUp } from './catch-up.js'
import {
  type DirectoryFacts,
  decide,
  directoryKind,
  isOwnFence,
  isRefusal,
  type OpeningAction,
  prefixKind,
  refusalError,
} from './decision.js'
import { requireAllLocal } from './local-log.js'
import {
  logUrl,
  NAMESPACES_FOLDER,
  readStoreNote,
  type StoreNote,
  type StorePlace,
  writeStoreNote,
} from './store-note.js'
import { encodeWatermarks, type StoredTopic, storedTopics } from './stored-log.js'

export interface TakeOverOptions {
  /** The real file system, which does not resolve stubs. */
  fs: FileSystem
  /** The namespace directory. The caller holds its lock. */
  directory: string
  store: ObjectStore
  place: StorePlace
  clock: StoreClock
  /** Wall-clock time, used in the names of files that are moved aside. */
  timeMs(): number
  /** Distinguishes this directory from a copy of it, as far as possible. */
  host: string
  /** Identifies the current boot and mount, to tell this disk from a clone of it. If omitted, clones are not detected. */
  mount?: string | undefined
  /** How long to wait for another host that is still committing, or for a store that is down. */
  lockWaitMs: number
  writer: Omit<StoreWriterOptions, 'logId' | 'owner' | 'mayFence'>
  onEvent(event: StoreEvent): void
}

type Resumption = NonNullable<StoreRequest['resumption']>

const ASIDE_PREFIX = '.aside-'
const POLL_MS = 1000
const PROGRESS_MS = 1000
/** How long a takeover on one host waits for the store. All its processes' appends wait meanwhile. */
const RESUME_MS = 2000
/** How often local work yields to the writer's timers. */
const PAUSE_EVERY_MS = 200
/** Keys that are allowed in a prefix without a log. */
const NOT_FOREIGN = [CHECKS_PREFIX, NAMESPACES_FOLDER]
/** Limits the search for foreign objects in a prefix with many other namespaces. */
const LIST_PAGES_MAX = 8

/** Resolves once the directory has caught up with the bucket. Throws `LOCKED`, `INVALID_ARGUMENT` or `STORE_UNAVAILABLE`. */
export const takeOver = (options: TakeOverOptions): Promise<StoreWriter> => new TakeOver(options).run()

/** Replaces the writer of an open log, changing no file except the note. Throws `STORE_FENCED` if another host has taken over. */
export const rejoin = (options: TakeOverOptions): Promise<StoreWriter> => new TakeOver(options).rejoin()

/**
 * Continues a log that this host has kept open, so its directory has caught up before and no power has failed since. Never takes the log from
 * another host, and does not wait out an outage: in both cases it resolves to a `LateWriter`, and leaves the files as they are.
 */
export const resume = (options: TakeOverOptions, resumption: Resumption): Promise<StoreWriter | LateWriter> =>
  new TakeOver(options).resume(resumption)

/** Stops a writer that has committed no records. Releases the lease if the store responds quickly. */
export async function abandonWriter(writer: StoreWriter, clock: StoreClock): Promise<void> {
  const timer = clock.after(POLL_MS, () => writer.abort())
  await writer.close().catch(() => {})
  timer.cancel()
  writer.abort()
}

const incomplete = (place: StorePlace, topics: readonly string[]): WalrusError =>
  new WalrusError(
    'SEGMENT_CORRUPT',
    `the last host of ${logUrl(place)} had damaged files in ${topics.join(', ')}, so these topics end earlier than the others; their later records are only on that host's disk`,
  )

const unanswered = (place: StorePlace): WalrusError =>
  new WalrusError('STORE_UNAVAILABLE', `${logUrl(place)} has not answered this process yet; this will be retried`)

class TakeOver {
  readonly #options: TakeOverOptions
  readonly #untilMs: number
  #note: StoreNote | undefined
  #isStoreChecked = false
  #pausedMs: number
  #reportedMs: number | undefined

  constructor(options: TakeOverOptions) {
    this.#options = options
    this.#pausedMs = options.clock.nowMs()
    this.#untilMs = this.#pausedMs + options.lockWaitMs
    this.#note = readStoreNote(options.fs, options.directory)
  }

  async run(): Promise<StoreWriter> {
    const { writer, action } = await this.#retryTransient(() => this.#fence())
    try {
      await this.#prepare(writer, action)
      return writer
    } catch (error) {
      await abandonWriter(writer, this.#options.clock)
      throw error
    }
  }

  async resume({ isLastResort }: Resumption): Promise<StoreWriter | LateWriter> {
    const { clock, directory, place } = this.#options
    const note = this.#note
    // The last owner ended during a restore, which only the store can finish.
    if (note === undefined || note.restoring !== undefined || note.isStale) return this.run()
    if (logUrl(note) !== logUrl(place)) {
      const message = `the other processes mirror ${directory} to ${logUrl(note)}, not to ${logUrl(place)}; pass the same option store in all processes`
      throw new WalrusError('INVALID_ARGUMENT', message, { field: 'store' })
    }
    let pending: Promise<StoreWriter> | undefined = this.rejoin(true)
    const connect = (): Promise<StoreWriter> => {
      const attempt = pending ?? this.rejoin(true)
      pending = undefined
      return attempt
    }
    let writer: StoreWriter
    try {
      writer = await new Promise((resolve, reject) => {
        const timer = clock.after(RESUME_MS, () => reject(unanswered(place)))
        pending!.then(resolve, reject).finally(() => timer.cancel())
      })
    } catch (error) {
      // Any other failure, such as wrong credentials, may be this process's alone.
      if (isLastResort || faultOf(error) === 'transient' || systemErrorCode(error) === 'STORE_FENCED')
        return { error, connect }
      throw error
    }
    try {
      // A failed writer may have lost what the bucket has.
      await this.#prepare(writer, 'resume')
      return writer
    } catch (error) {
      writer.abort()
      throw error
    }
  }

  /** With `isNewProcess`, a prefix without this log is refused instead of counting as a fence, because the process's options may be wrong. */
  async rejoin(isNewProcess = false): Promise<StoreWriter> {
    const { store, clock, directory, place } = this.#options
    const follower = new StoreFollower({ store, clock })
    await follower.poll()
    if (isNewProcess) await this.#decide(follower)
    const { epoch } = follower.manifest
    const mayFence = (): boolean => follower.manifest.epoch === epoch
    const options = isOwnFence(this.#note, follower.manifest) && (await this.#announce(follower, 'resume'))
    const writer = options && (await StoreWriter.open(follower, { ...options, mayFence }))
    // The intervening fence may be our own, from an earlier attempt.
    if (!writer && isOwnFence(this.#note, follower.manifest)) return this.rejoin(isNewProcess)
    if (!writer) throw new WalrusError('STORE_FENCED', `${logUrl(place)} is no longer written from ${directory}`)
    const { ownerNext: owner, revision } = this.#note!
    this.#write({ ...place, epoch: writer.epoch, owner, revision })
    return writer
  }

  /** A standby waits out a store outage, just as it waits for the other host. */
  async #retryTransient<Result>(attempt: () => Promise<Result>): Promise<Result> {
    for (;;) {
      try {
        return await attempt()
      } catch (error) {
        if (faultOf(error) !== 'transient' || this.#options.clock.nowMs() >= this.#untilMs) throw error
        await this.#sleep(POLL_MS)
      }
    }
  }

  /**
   * Waits for the lease, then fences. Commits are the other host's only sign of life, so polling continues until the lease expires or a
   * commit arrives, even beyond `lockWaitMs`. Otherwise, a log without `lockWaitMs` could never take over from a dead host.
   */
  async #fence(): Promise<{ writer: StoreWriter; action: OpeningAction }> {
    const { store, clock } = this.#options
    const follower = new StoreFollower({ store, clock })
    let commitFirst: number | undefined
    for (;;) {
      await this.#retryTransient(() => follower.poll())
      const action = await this.#decide(follower)
      const { commit, epoch } = follower.manifest
      commitFirst ??= commit
      const isOwn = isOwnFence(this.#note, follower.manifest) && this.#isThisHost(follower.manifest.tenure!.owner)
      if (isOwn || follower.leaseLeftMs === 0) {
        const options = await this.#announce(follower, action)
        const mayFence = (): boolean => follower.manifest.epoch === epoch && (isOwn || follower.leaseLeftMs === 0)
        const writer = await StoreWriter.open(follower, { ...options, mayFence }).catch((error) => {
          // If the epoch changed, another host has started its own log in the empty prefix.
          if (follower.manifest.epoch === epoch) throw error
        })
        if (writer !== undefined) return { writer, action }
      } else if (commit !== commitFirst && clock.nowMs() >= this.#untilMs) throw this.#locked()
      else {
        const leaseMs = follower.manifest.tenure!.leaseMs
        await this.#sleep(Math.min(POLL_MS, leaseMs / 10, follower.leaseLeftMs))
      }
    }
  }

  /** Whether the fence came from this host, in which case the directory lock proves that its owner has exited. Earlier releases recorded no mount. */
  #isThisHost(owner: string): boolean {
    const { host, mount = '' } = this.#options
    const [ownerHost, , ownerMount = mount] = owner.split(' ')
    return ownerHost === host && ownerMount === mount
  }

  #locked(): WalrusError {
    return new WalrusError(
      'LOCKED',
      `${logUrl(this.#options.place)} is being written by another host; close it there, or set lockWaitMs to wait as a standby. To read it concurrently, open with readOnly: true`,
    )
  }

  async #decide(follower: StoreFollower): Promise<OpeningAction> {
    const { fs, directory, place } = this.#options
    const foreignKey = follower.manifest.commit === 0 ? await this.#foreignKey() : undefined
    // Poll again, because the unexpected key may be another host's first commit.
    if (foreignKey !== undefined) await follower.poll()
    const hasTopics = fs
      .list(directory)
      .some((name) => isName(name) && fs.exists(path.join(directory, name, CONFIG_FILE)))
    const facts: DirectoryFacts = { logId: loadLogId(fs, directory), hasTopics, note: this.#note }
    const decision = decide(directoryKind(facts), prefixKind(facts, follower.manifest, foreignKey !== undefined))
    if (decision === 'create') requireAllLocal(fs, directory, place)
    if (!isRefusal(decision)) return decision
    throw refusalError(decision, { directory, url: logUrl(place), note: this.#note, foreignKey })
  }

  async #foreignKey(): Promise<string | undefined> {
    let from: string | undefined
    for (let page = 0; page < LIST_PAGES_MAX; page++) {
      const { objects, next } = await this.#options.store.list('', { from })
      // Consoles and scripts create empty objects as folder markers.
      const isForeign = ({ key, bytes }: { key: string; bytes: number }): boolean =>
        !NOT_FOREIGN.some((folder) => key.startsWith(folder)) && bytes > 0
      const found = objects.find(isForeign)
      if (found !== undefined || next === undefined) return found?.key
      from = next
    }
    return undefined
  }

  /** The steps that must precede the fence. */
  async #announce({ manifest }: StoreFollower, action: OpeningAction): Promise<StoreWriterOptions> {
    const { fs, directory, store, place, clock, host, mount = '', writer } = this.#options
    const note = this.#note
    const server = crc32(place.endpoint ?? '').toString(16)
    // Check whether the last writer used a different server, in which case the bucket may have been copied from there.
    const serverBefore = manifest.tenure?.owner.split(' ')[3] ?? server
    const hasMoved =
      serverBefore !== server || (note !== undefined && note.epoch > 0 && note.endpoint !== place.endpoint)
    if (!this.#isStoreChecked && (action === 'create' || hasMoved)) {
      await requireAtomicWrites(store, { url: logUrl(place), random: () => clock.random() })
      this.#isStoreChecked = true
    }
    if (action === 'create') ensureLogId(fs, directory, this.#randomId())
    const logId = manifest.tenure?.logId ?? loadLogId(fs, directory)
    if (logId === undefined) {
      throw new WalrusError('DISK_FULL', `${directory} has no room for the log's id; free some space, then open again`)
    }
    // Reuse the owner until it is confirmed, because the fence of an earlier attempt may still arrive.
    const owner = note?.ownerNext ?? `${host} ${this.#randomId()} ${mount} ${server}`
    const isOvertaken = note?.restoring !== undefined && (note.isStale || !isOwnFence(note, manifest))
    const isStale = action === 'replace' || isOvertaken || undefined
    const isEmptied = action === 'create' || (action === 'restore' && note?.restoring === undefined)
    this.#write({ ...(note ?? place), epoch: isEmptied ? 0 : (note?.epoch ?? 0), ownerNext: owner, isStale })
    return { ...writer, logId, owner }
  }

  async #prepare(writer: StoreWriter, action: OpeningAction): Promise<void> {
    const { fs, directory, place, timeMs } = this.#options
    const { ownerNext, restoring, isStale, revision = 0 } = this.#note!
    const owner = ownerNext ?? this.#note!.owner
    const current: StoreNote = { ...place, epoch: writer.epoch, owner, revision }
    // Compare revisions too: an outdated copy of the disk has the same fence, but would bring back old settings and deleted topics.
    const revisionStored = settingsRevisionOf(writer.manifest)
    const isCurrent =
      revision >= revisionStored || (revision >= revisionOf(writer.manifest) && this.#hasSettingsOf(writer.manifest))
    if (action === 'create' || (action === 'resume' && isCurrent)) {
      this.#write({ ...current, revision: Math.max(revision, revisionStored) })
      replayWal(fs, directory, timeMs())
      if (await this.#catchUp(writer, true)) return
    }
    const logId = writer.manifest.tenure!.logId
    const topics = storedTopics(writer.manifest)
    // The folder of a topic that has lost its settings must be moved aside too.
    const isInTheWay = ({ name }: StoredTopic): boolean =>
      !restoring?.topics.includes(name) && fs.exists(path.join(directory, name))
    const aside = restoring?.aside ?? (action !== 'restore' || topics.some(isInTheWay) ? this.#freeAside() : undefined)
    // An interrupted restore continues, unless another host has written the log since.
    if (isStale || aside !== undefined)
      for (const topic of restoring?.topics ?? []) fs.removeTree(path.join(directory, topic))
    if (aside !== undefined) {
      this.#write({ ...current, restoring: { logId, aside, topics: [] } })
      this.#putAside(aside)
    }
    this.#write({ ...current, restoring: { logId, topics: topics.map(({ name }) => name) } })
    publishFile(fs, directory, WATERMARKS_FILE, encodeWatermarks([]))
    publishFile(fs, directory, LOG_ID_FILE, Buffer.from(`${logId}\n`))
    if (!(await this.#catchUp(writer))) {
      for (const { name } of topics) fs.removeTree(path.join(directory, name))
      assert(await this.#catchUp(writer), 'an empty directory has no other history')
    }
    for (const { name } of topics) noteLoss(fs, path.join(directory, name), 'takeover')
    publishFile(fs, directory, WATERMARKS_FILE, encodeWatermarks(topics))
    this.#options.onEvent({ type: 'store-takeover' })
    this.#write({ ...current, revision: revisionStored })
    const damaged = writer.manifest.state.get(DAMAGED_KEY)?.split(' ')
    if (damaged !== undefined)
      this.#options.onEvent({ type: 'store-incomplete', topics: damaged, error: incomplete(place, damaged) })
  }

  /** Whether every stored topic that exists in the directory has the same settings there. */
  #hasSettingsOf(manifest: Manifest): boolean {
    const { fs, directory } = this.#options
    return storedTopics(manifest).every(({ name, files }) => {
      const file = path.join(directory, name, CONFIG_FILE)
      return !fs.exists(file) || Buffer.from(files.get(CONFIG_FILE)!).equals(readWholeFile(fs, file))
    })
  }

  #freeAside(): string {
    const { fs, directory, timeMs } = this.#options
    for (let ms = timeMs(); ; ms++) if (!fs.exists(path.join(directory, ASIDE_PREFIX + ms))) return ASIDE_PREFIX + ms
  }

  /** Moves the contents rather than the directory, which is locked and may be a mount point. The result can be opened as a read-only log. */
  #putAside(aside: string): void {
    const { fs, directory, place, onEvent } = this.#options
    const target = path.join(directory, aside, place.namespace)
    fs.makeDirectory(target)
    writeStoreNote(fs, target, { ...place, epoch: 0, isStale: true })
    const stays = (name: string): boolean =>
      [LOCK_FILE, SHARED_FOLDER, GIT_IGNORE_FILE, STORE_NOTE, 'lost+found'].includes(name) ||
      name.startsWith(ASIDE_PREFIX)
    for (const name of fs.list(directory))
      if (!stays(name)) fs.rename(path.join(directory, name), path.join(target, name))
    fs.syncDirectory(target)
    fs.syncDirectory(directory)
    onEvent({ type: 'store-put-aside', directory: path.join(directory, aside) })
  }

  #catchUp({ manifest }: StoreWriter, isResume = false): Promise<boolean> {
    const { fs, directory, store, clock, timeMs } = this.#options
    const startMs = clock.nowMs()
    const onProgress = (bytes: number, bytesTotal: number): void => {
      const isLast = bytes === bytesTotal && this.#reportedMs !== undefined
      if (!isLast && clock.nowMs() < (this.#reportedMs ?? startMs) + PROGRESS_MS) return
      this.#reportedMs = clock.nowMs()
      this.#options.onEvent({ type: 'store-restoring', bytes, bytesTotal })
    }
    const pause = (): Promise<void> | undefined => {
      if (clock.nowMs() < this.#pausedMs + PAUSE_EVERY_MS) return undefined
      this.#pausedMs = clock.nowMs()
      return this.#sleep(0)
    }
    return this.#retryTransient(() =>
      catchUp({ fs, directory, store, manifest, timeMs: timeMs(), isResume, onProgress, pause }),
    )
  }

  #write(note: StoreNote): void {
    const { fs, directory } = this.#options
    try {
      writeStoreNote(fs, directory, note)
    } catch (error) {
      // On a full disk, delete the reserve file to make room, because retention cannot free space until the log is open.
      const reserve = path.join(directory, RESERVE_FILE)
      if (!isDiskFull(error) || !fs.exists(reserve)) throw error
      fs.remove(reserve)
      writeStoreNote(fs, directory, note)
    }
    this.#note = note
  }

  #randomId(): string {
    return Array.from({ length: 32 }, () => Math.floor(this.#options.clock.random() * 16).toString(16)).join('')
  }

  #sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.#options.clock.after(ms, resolve))
  }
}
