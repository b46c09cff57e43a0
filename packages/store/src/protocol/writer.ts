// The single writer of a prefix. It commits its caller's changes, renews the lease, and runs checkpoints and the collector in the
// background.
//
// Three queues keep one kind of work from delaying another:
//   #calls        the caller's commits, with their uploads
//   #maintenance  moves to packs, with their uploads, checkpoints and repairs
//   #commits      the conditional PUTs of both, staging and idle commits. One is in flight, and is retried until its outcome is known

import { inOrder, systemErrorCode, WalrusError } from '@walrus-log/core'
import { inParallel } from './bucket.js'
import { Checkpoints } from './checkpoints.js'
import { Collector, PASSES_PER_GRACE } from './collector.js'
import { download } from './download.js'
import { commitParts, fence } from './fence.js'
import type { StoreFollower, WriterHandover } from './follower.js'
import { bytesOf, type Edits, isChanges, isTenure, type ManifestCommit, placeOf, type Splice } from './formats.js'
import { encodeFrame } from './frame.js'
import { commitKey, IN_DATA, KIND, keyOf, LOCATION_NUMBERS, splitLocations } from './keys.js'
import { type Gap, LostObjects, type ReadLocal } from './lost-objects.js'
import { boundaryAt, type ManifestState, newUpdate, offsetsOf, pathOf } from './manifest.js'
import { type SessionListener, StoreSession, type WorkKind } from './session.js'
import { GRACE_MS, type Tuning, tuningOf } from './tuning.js'
import type { Manifest, ManifestChanges, ManifestUpdate, StoredFile } from './types.js'
import { Uploads } from './uploads.js'

export interface StoreWriterOptions extends SessionListener {
  logId: string
  /** Appears in the manifest's `tenure`. */
  owner?: string | undefined
  graceMs?: number | undefined
  /** Decides whether to write a fence after this manifest's last commit. The default returns true once the lease is free. */
  mayFence?: ((manifest: Manifest) => boolean) | undefined
  /** Reads a file from the disk. This avoids a download when a tail moves, and supplies the data for repairs. */
  readLocal?: ReadLocal | undefined
  /** Called when objects are found missing. The caller should then call `repair`. */
  onLost?: (() => void) | undefined
  /** Called after each commit, including the writer's internal ones. */
  onCommit?: ((update: ManifestUpdate) => void) | undefined
  onFenced?: ((error: WalrusError) => void) | undefined
  /** Called when the writer stops because it cannot determine whether a commit succeeded. A new writer can continue. */
  onBroken?: ((error: WalrusError) => void) | undefined
  tuning?: Partial<Tuning> | undefined
}

/** Limit on staged extents, which keeps a checkpoint below its size limit. This many data objects hold 800 GB. */
const STAGED_MAX = 100_000

/** Limit on concurrent file repairs. Each holds up to 16 MiB in memory. */
const REPAIRS_MAX = 4

const invalid = (problem: string): WalrusError =>
  new WalrusError('INVALID_ARGUMENT', `nothing was committed to the store: ${problem}`)

/** The log has trimmed or rewritten the file since the repair began. */
const outdatedRepair = (file: StoredFile): Error =>
  Object.assign(new Error(`${pathOf(file)} was removed from the disk during its repair`), { code: 'ENOENT' })

export class StoreWriter {
  readonly #options: StoreWriterOptions
  readonly #tuning: Tuning
  readonly #manifest: ManifestState
  readonly #session: StoreSession
  readonly #checkpoints: Checkpoints
  readonly #collector: Collector
  readonly #lost: LostObjects
  readonly #calls = inOrder()
  readonly #maintenance = inOrder()
  readonly #commits = inOrder()
  /** The uploads of the last call, until it succeeds. If it fails, the next call reuses what it can. */
  #failed: Uploads | undefined
  #checkpointAt: number
  #committedMs: number
  /** When the last successful commit was first sent. No other writer can have taken over before that time. */
  #sentMs: number
  #isSettlingDue = false
  #isStagingDue = false
  /** When the current uploads began, or were last staged. */
  #stagedMs = 0
  #isRepairDue = false
  #isFenced = false
  #closing: Promise<void> | undefined

  /** Fences the previous writer, and consumes the follower. If `mayFence` refuses, resolves to undefined and leaves the follower usable. */
  static async open(follower: StoreFollower, options: StoreWriterOptions): Promise<StoreWriter | undefined> {
    const { logId, owner = '', graceMs = GRACE_MS, mayFence = () => follower.leaseLeftMs === 0 } = options
    const tuning = tuningOf(options.tuning)
    const tenure = { logId, owner, graceMs, leaseMs: tuning.leaseMs }
    if (!isTenure(tenure)) throw invalid('the log id, the owner, graceMs or leaseMs is out of range')
    const word = (): string =>
      Math.floor(follower.clock.random() * 2 ** 32)
        .toString(16)
        .padStart(8, '0')
    const handover = await fence(follower, tenure, word() + word() + word() + word(), mayFence)
    return handover && new StoreWriter(handover, options, tuning, graceMs)
  }

  private constructor(
    { store, clock, manifest, base }: WriterHandover,
    options: StoreWriterOptions,
    tuning: Tuning,
    graceMs: number,
  ) {
    this.#options = options
    this.#tuning = tuning
    this.#manifest = manifest
    this.#session = new StoreSession(store, clock, manifest.epoch, options)
    this.#checkpoints = new Checkpoints(this.#session, manifest, tuning, base, (key) => this.#collector.release(key))
    this.#collector = new Collector(this.#session, manifest, this.#checkpoints, graceMs)
    this.#lost = new LostObjects(this.#session, manifest, options.readLocal)
    this.#checkpointAt = base.commit + tuning.checkpointCommits
    this.#committedMs = clock.nowMs()
    this.#sentMs = this.#committedMs
    for (const [key, ageMs] of base.garbage) this.#collector.release(key, ageMs)
    if (tuning.idleMs < Infinity) this.#repeat('lease', () => this.#keepLease())
    this.#repeat('collection', () => this.#collect(graceMs))
    if ([...manifest.files()].some((file) => file.isSealed && !file.isSettled)) this.#settleSoon()
  }

  get manifest(): Manifest {
    return this.#manifest
  }

  get epoch(): number {
    return this.#session.epoch
  }

  get isFenced(): boolean {
    return this.#isFenced
  }

  /** Resolves once the changes are in the bucket. With `settle`, the same commit also settles their sealed files. */
  async commit(changes: ManifestChanges, { settle = false }: { settle?: boolean | undefined } = {}): Promise<void> {
    this.#requireOpen()
    await this.#calls(async () => {
      const uploads = this.#plan(changes, settle)
      const earlier = this.#failed
      this.#failed = uploads
      this.#stagedMs = this.#session.clock.nowMs()
      this.#release([...(earlier?.keys ?? [])].filter((key) => !uploads.keys.has(key)))
      await uploads.run()
      await this.#commits(async () => {
        await this.#put(this.#editsOf(changes, uploads), uploads.body)
        this.#failed = undefined
      })
      this.#release(uploads.keys)
    })
  }

  async settle(): Promise<void> {
    this.#requireOpen()
    await this.#maintenance(() => this.#move((file) => file.isSealed))
  }

  /** Objects have been found missing since the last `repair` began. */
  get isRepairDue(): boolean {
    return this.#isRepairDue
  }

  /** Records missing objects. Keys that the log does not need are harmless. */
  noteLost(keys: readonly string[]): void {
    const known = this.#lost.keys
    const count = known.size
    for (const key of keys) known.add(key)
    if (known.size === count) return
    this.#isRepairDue = true
    this.#options.onLost?.()
  }

  lacks(file: StoredFile): boolean {
    return this.#lost.of(file).length > 0
  }

  /** Checks a file's objects in the bucket, and records the missing ones. Waits through outages. */
  async check(file: StoredFile): Promise<void> {
    this.noteLost(await this.#lost.find(file))
  }

  /** Rebuilds lost objects from the disk and the manifest. Resolves to the files that are still incomplete. */
  async repair(): Promise<Gap[]> {
    this.#requireOpen()
    const lost = this.#lost
    const gaps = (): Gap[] => lost.gaps(this.#checkpoints.superseded())
    return this.#maintenance(async () => {
      const isNew = this.#isRepairDue
      this.#isRepairDue = false
      try {
        await lost.recheck(gaps())
        const files = gaps().map(({ file }) => file)
        if (isNew && lost.keys.size > 0) await this.#reportLost()
        const tails: StoredFile[] = []
        await inParallel(files, REPAIRS_MAX, async (file) => {
          if (await lost.putBack(file)) tails.push(file)
        })
        await this.#moveFiles(tails, true)
        if (this.#checkpoints.superseded().some((key) => lost.keys.has(key))) {
          this.#checkpoints.forgetPages(lost.keys)
          if (this.#manifest.commit === this.#checkpoints.commit) await this.#commits(() => this.#put({}))
          await this.#checkpoints.write()
        }
        const left = gaps()
        if (left.length === 0) this.#session.succeeded('objects')
        return left
      } catch (error) {
        this.#isRepairDue = true
        throw error
      }
    })
  }

  /** Completes pending commits, releases the lease unless `keepsLease`, and writes a checkpoint. Waits through outages until `abort` is called. */
  close(keepsLease = false): Promise<void> {
    this.#closing ??= this.#calls(() =>
      this.#maintenance(async () => {
        this.#session.signal.throwIfAborted()
        // Move the tails of open files too. Otherwise they would never be moved if each writer made only a few commits.
        await this.#session.attempt('move', () => this.#move(() => true))
        await this.#commits(() => this.#put(keepsLease ? {} : { isClosing: true }))
        this.#release(this.#failed?.keys ?? [])
        await this.#collector.deleteDue()
        await this.#checkpoints.write(this.#collector.remaining())
      }),
    ).finally(() => this.abort())
    return this.#closing
  }

  /** Stops immediately, as in a crash. */
  abort(): void {
    this.#session.end(new WalrusError('CLOSED', "the store's writer is closed"))
  }

  #requireOpen(): void {
    this.#session.signal.throwIfAborted()
    if (this.#closing !== undefined) throw new WalrusError('CLOSED', "the store's writer is closing")
  }

  #plan(changes: ManifestChanges, settle: boolean): Uploads {
    if (!isChanges(changes)) throw invalid('a name is not a plain relative path, or a number or text is out of range')
    const uploads = new Uploads(this.#session, this.#tuning, {
      leftovers: this.#failed?.leftovers() ?? new Map(),
      staged: this.#manifest.staged,
      onUploaded: () => this.#stageSoon(),
    })
    const survivor = this.#manifest.survivors(changes)
    const hasPartition = this.#manifest.partitionsAfter(changes)
    const paths = new Set<string>()
    for (const file of changes.files ?? []) {
      const path = pathOf(file)
      const named = survivor(file)
      const stored = named?.id === file.id ? named : undefined
      if (!hasPartition(file.partition)) throw invalid(`${path} has no partition`)
      if (paths.has(path)) throw invalid(`${path} is written twice`)
      if (stored !== undefined && file.bytes < stored.bytes)
        throw invalid(`${path} has ${file.bytes} bytes, and the store has ${stored.bytes} of it`)
      if (stored?.isSealed && (file.bytes > stored.bytes || !file.isSealed)) throw invalid(`${path} is sealed`)
      paths.add(path)
      uploads.write(file, stored, settle)
    }
    return uploads
  }

  #editsOf(changes: ManifestChanges, uploads: Uploads): Edits {
    const survivor = this.#manifest.survivors(changes)
    const { staged } = this.#manifest
    return {
      unstaged: staged.size > 0 ? [...staged.keys()] : undefined,
      removePartitions: changes.removePartitions,
      removeFiles: changes.removeFiles?.map(({ partition, name }) => ({ partition, name })),
      state: changes.state,
      partitions: changes.partitions?.map(offsetsOf),
      splices: uploads.splices.map((splice) => {
        // A sealed file may have been settled since the plan, and must not move again.
        const file = survivor(splice)
        return file?.id === splice.id && file.isSettled
          ? { ...splice, from: file.bytes, locations: [], isSettled: true }
          : splice
      }),
    }
  }

  /** Records the uploads of a long commit, so that the next writer need not repeat them. */
  #stageSoon(): void {
    if (this.#isStagingDue) return
    this.#isStagingDue = true
    void this.#session.attempt('staging', async () => {
      const leftMs = (): number => this.#stagedMs + this.#tuning.stageMs - this.#session.clock.nowMs()
      // Wait before staging, so that a commit whose uploads have finished can go first. New uploads restart the delay.
      do await this.#session.sleep(Math.max(leftMs(), 1))
      while (leftMs() > 0)
      await this.#commits(async () => {
        this.#isStagingDue = false
        this.#stagedMs = this.#session.clock.nowMs()
        const extents = this.#failed?.extents
        if (extents === undefined || this.#manifest.isClosed) return
        const known = this.#manifest.staged
        const wanted = new Map([...extents].slice(0, STAGED_MAX))
        const staged = [...wanted].flatMap(([place, extent]) =>
          known.get(place)?.location.join() === extent.location.join() ? [] : [extent],
        )
        if (staged.length > 0)
          await this.#put({ unstaged: [...known.keys()].filter((place) => !wanted.has(place)), staged })
      })
    })
  }

  /** Hands uploads to the collector, which keeps those that the manifest references. */
  #release(keys: Iterable<string>): void {
    for (const key of keys) {
      this.#session.pending.delete(key)
      this.#collector.release(key)
    }
  }

  async #put(edits: Edits & Pick<ManifestCommit, 'isClosing'>, body?: Uint8Array): Promise<void> {
    const manifest = this.#manifest
    const { epoch, signal, clock } = this.#session
    signal.throwIfAborted()
    const commit: ManifestCommit = { commit: manifest.commit + 1, epoch, writer: manifest.writer, ...edits }
    const frame = encodeFrame('commit', commit)
    const apply = manifest.prepare(commit, frame.length)
    if (!(await this.#win(commit, commitParts(frame, body)))) throw this.#fenced(commit.commit)
    const update = newUpdate()
    for (const place of [...(commit.unstaged ?? []), ...(commit.staged ?? []).map((one) => placeOf(one, one.from))]) {
      const old = manifest.staged.get(place)
      if (old !== undefined) this.#collector.release(keyOf(old, old.location))
    }
    for (const old of apply(update)) this.#releaseExtents(old)
    this.#committedMs = clock.nowMs()
    if (commit.splices?.some(({ isSealed, isSettled }) => isSealed && !isSettled)) this.#settleSoon()
    if (commit.commit >= this.#checkpointAt) this.#checkpointSoon()
    this.#options.onCommit?.(update)
  }

  /** Tries to claim the commit number, and returns whether we won it. An unknown outcome stops the writer, as reusing the number is unsafe. */
  async #win({ commit, writer }: ManifestCommit, parts: readonly Uint8Array[]): Promise<boolean> {
    const session = this.#session
    const sentMs = session.clock.nowMs()
    try {
      const isWon = await this.#create(commit, writer, parts)
      // Old fences are collected, so after a long pause the PUT may succeed although we are fenced. Check the checkpoints too.
      const hasPaused = session.clock.nowMs() - this.#sentMs >= this.#manifest.tenure!.graceMs
      this.#sentMs = sentMs
      return isWon && !(hasPaused && (await session.persist(() => session.bucket.newest('checkpoints/'))) >= commit)
    } catch (cause) {
      const message = `the writer has ended without knowing whether the store has commit ${commit}. Open the log again`
      const error = new WalrusError('UNKNOWN_OUTCOME', message, { cause })
      const isBroken = !session.signal.aborted
      session.end(error)
      if (isBroken) this.#options.onBroken?.(error)
      throw error
    }
  }

  async #create(commit: number, writer: string, parts: readonly Uint8Array[]): Promise<boolean> {
    const session = this.#session
    for (;;) {
      if ((await session.put(commitKey(commit), parts, true)) === 'stored') return true
      const found = await session.persist(() => session.bucket.readCommit(commit))
      if (found !== undefined) return found.commit.writer === writer
      await session.sleep(this.#tuning.leaseMs / 100)
    }
  }

  #fenced(commit: number): WalrusError {
    const error = new WalrusError(
      'STORE_FENCED',
      `another writer has taken over the log in the store, at commit ${commit}. Close this log; opening it again continues from the store`,
    )
    this.#isFenced = true
    this.#session.end(error)
    this.#options.onFenced?.(error)
    return error
  }

  /** Releases the extents of a replaced file that its successor does not use. */
  #releaseExtents(old: StoredFile): void {
    const kept = this.#manifest.file(old)?.locations ?? []
    let same = 0
    while (same < old.locations.length && old.locations[same] === kept[same]) same++
    for (const location of splitLocations(old.locations.slice(same - (same % LOCATION_NUMBERS))))
      this.#collector.release(keyOf(old, location))
  }

  /** Moves the selected files' tails to packs, except for tails with a lost object, which are left to `repair`. */
  async #move(isWanted: (file: StoredFile) => boolean): Promise<void> {
    const isMoved = (file: StoredFile): boolean => !file.isSettled && isWanted(file) && !this.lacks(file)
    const files = [...this.#manifest.files()].filter(isMoved)
    try {
      await this.#moveFiles(files, false)
    } catch (error) {
      if (!files.some((file) => this.lacks(file))) throw error
      await this.#move(isWanted)
    }
  }

  /** Moves tails to packs. The caller's commits continue meanwhile, and a move that conflicts with them is dropped. */
  async #moveFiles(files: readonly StoredFile[], isRepair: boolean): Promise<void> {
    const uploads = new Uploads(this.#session, this.#tuning)
    for (const file of files) {
      const read = async (position: number, into: Uint8Array): Promise<void> => {
        if (await this.#options.readLocal?.(file, position, into)) return
        if (isRepair) throw outdatedRepair(file)
        await this.#download(file, position, into)
      }
      uploads.move(file, read, isRepair)
    }
    if (uploads.splices.length === 0) return
    try {
      await uploads.run()
      await this.#commits(async () => {
        const splices = uploads.splices.flatMap((splice) => this.#stillFitting(splice, isRepair) ?? [])
        if (splices.length > 0) await this.#put({ splices })
      })
    } finally {
      this.#release(uploads.keys)
    }
  }

  #stillFitting(move: Splice, isRepair: boolean): Splice | undefined {
    const file = this.#manifest.file(move)
    if (file?.id !== move.id || (file.isSettled && !isRepair)) return undefined
    const from = boundaryAt(file.locations, move.from)
    const end = move.from + bytesOf(move.locations)
    if (from === -1 || boundaryAt(file.locations, end) === -1 || file.locations[from + KIND] === IN_DATA)
      return undefined
    if (move.isSettled && !(file.isSealed && end === file.bytes)) return undefined
    return { ...move, isSealed: file.isSealed }
  }

  async #download(file: StoredFile, from: number, into: Uint8Array): Promise<void> {
    const { store, signal } = this.#session
    const range = { file, from, to: from + into.length }
    try {
      await this.#session.persist(() => download(store, [range], (_, at, bytes) => into.set(bytes, at - from), signal))
    } catch (error) {
      if (systemErrorCode(error) === 'SEGMENT_CORRUPT') await this.check(file)
      throw error
    }
  }

  #settleSoon(): void {
    if (this.#isSettlingDue) return
    this.#isSettlingDue = true
    void this.#session.attempt('move', async () => {
      await this.#session.sleep(this.#tuning.settleMs)
      this.#isSettlingDue = false
      if (this.#closing === undefined) await this.settle()
    })
  }

  #checkpointSoon(): void {
    this.#checkpointAt = Infinity
    void this.#session.attempt('checkpoint', async () => {
      if (this.#closing !== undefined) return
      await this.#maintenance(async () => {
        // An unreadable tail stays in place, and must not block the checkpoint.
        await this.#session.attempt('move', () => this.#move(() => true))
        this.#checkpointAt = this.#manifest.commit + this.#tuning.checkpointCommits
        await this.#checkpoints.write()
      })
    })
  }

  async #keepLease(): Promise<void> {
    const { idleMs } = this.#tuning
    const leftMs = (): number => this.#committedMs + idleMs - this.#session.clock.nowMs()
    await this.#session.sleep(Math.max(1, leftMs()))
    await this.#commits(async () => {
      if (this.#manifest.isClosed) this.#committedMs = this.#session.clock.nowMs()
      else if (leftMs() <= 0) await this.#put({})
    })
  }

  async #collect(graceMs: number): Promise<void> {
    await this.#session.sleep(graceMs / PASSES_PER_GRACE)
    if (this.#closing !== undefined) return
    // Write a checkpoint first. Otherwise a predecessor's late checkpoint could become the newest, and reference deleted objects.
    if (this.#checkpoints.commit < this.epoch) await this.#maintenance(() => this.#checkpoints.write())
    const missing = await this.#collector.sweepIfDue()
    if (missing !== undefined) this.noteLost(missing)
    await this.#collector.deleteDue()
  }

  async #reportLost(): Promise<void> {
    const { keys } = this.#lost
    const message = `the store has lost at least ${keys.size} of the log's objects, such as ${keys.values().next().value}. Any that are still on the disk will be uploaded again; check that no lifecycle rule or other program deletes objects`
    // Make an empty commit first. If a successor deleted the objects, the commit reveals that we are fenced, and no loss is reported.
    await this.#commits(() => this.#put({}))
    this.#session.failed('objects', new WalrusError('SEGMENT_CORRUPT', message))
  }

  #repeat(work: WorkKind, task: () => Promise<void>): void {
    void (async () => {
      while (!this.#session.signal.aborted) await this.#session.attempt(work, task)
    })()
  }
}
