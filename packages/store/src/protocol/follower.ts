// Follows a bucket's commits, for a read-only process, a standby, or a writer before its fence. It only reads, and sets no timers.
//
// The collector deletes commits that a checkpoint covers, which can mislead a lagging follower in two ways:
//   The next commit is missing although later ones exist. The follower therefore lists the checkpoints every `graceMs / 2`.
//   The next commit is a fence from a writer that was lagging too. The follower therefore lists them before applying any fence.

import { assert, inOrder } from '@walrus-log/core'
import type { ObjectStore } from '../object-store.js'
import { Bucket, type ReadCommit } from './bucket.js'
import { decodeCheckpoint, decodePage, type ManifestCheckpoint } from './formats.js'
import { damagedFrameError } from './frame.js'
import { checkpointKey, commitKey, pageKey } from './keys.js'
import { ManifestState, newUpdate } from './manifest.js'
import type { Manifest, ManifestUpdate, StoreClock } from './types.js'

export interface StoreFollowerOptions {
  store: ObjectStore
  clock: StoreClock
  signal?: AbortSignal | undefined
}

/** The state that a writer inherits from the follower that found the end of the log. */
export interface WriterHandover {
  store: ObjectStore
  clock: StoreClock
  manifest: ManifestState
  /** The checkpoint that the follower loaded, if any. */
  base: Pick<ManifestCheckpoint, 'commit' | 'garbage'> & { keys: string[] }
}

/** Limit on concurrent commit reads while catching up. */
const WINDOW_MAX = 16

export class StoreFollower {
  readonly bucket: Bucket
  readonly signal: AbortSignal | undefined
  readonly clock: StoreClock
  readonly #inOrder = inOrder()
  #manifest = new ManifestState()
  #base: WriterHandover['base'] = { commit: 0, garbage: [], keys: [] }
  /** The changes that have accumulated since the last successful poll. */
  #update: ManifestUpdate | undefined = { ...newUpdate(), isReloaded: true }
  #listedMs = -Infinity
  /** The start of the current period in which the store has been reachable but has shown no new commit. */
  #silentSinceMs: number | undefined
  #silentMs = 0
  #isSpent = false

  constructor({ store, clock, signal }: StoreFollowerOptions) {
    this.bucket = new Bucket(store, signal)
    this.signal = signal
    this.clock = clock
  }

  /** Replaced by a new instance whenever a checkpoint is loaded. */
  get manifest(): Manifest {
    return this.#manifest
  }

  get hasStaged(): boolean {
    return this.#manifest.staged.size > 0
  }

  /** The time until the writer's lease expires, if polls keep finding no new commit. 0 if there is no writer. */
  get leaseLeftMs(): number {
    const { tenure, isClosed } = this.#manifest
    return tenure === undefined || isClosed ? 0 : Math.max(0, tenure.leaseMs - this.#silentMs)
  }

  /** Reads up to the newest commit. Resolves to undefined if there was none since the last successful poll. */
  poll(): Promise<ManifestUpdate | undefined> {
    return this.#inOrder(async () => {
      await this.#catchUp()
      const update = this.#update
      this.#update = undefined
      return update
    })
  }

  /** Like `poll`, but verifies that no commit is missing, so that a writer does not write its fence into a gap in the commit numbers. */
  findEnd(): Promise<void> {
    return this.#inOrder(async () => {
      const newest = await this.bucket.newest('commits/')
      await this.#catchUp()
      if (this.#manifest.commit < newest) await this.#catchUp(true)
      if (this.#manifest.commit < newest) throw damagedFrameError(commitKey(this.#manifest.commit + 1), 'is missing')
    })
  }

  /** The follower cannot be used afterwards. */
  handOver(): WriterHandover {
    this.#isSpent = true
    return { store: this.bucket.store, clock: this.clock, manifest: this.#manifest, base: this.#base }
  }

  async #catchUp(mustList = false): Promise<void> {
    assert(!this.#isSpent, 'a follower is not used after its writer has opened')
    try {
      if (mustList || this.#isListingDue()) await this.#loadNewer()
      await this.#readCommits()
      // Check again whether a listing is due, because the process may have been suspended during the reads.
      while (this.#manifest.commit > 0 && this.#isListingDue() && (await this.#loadNewer())) await this.#readCommits()
    } catch (error) {
      // The writer may be unable to reach the store too, so it gets a full lease once the store is back.
      this.#resetSilence()
      throw error
    }
  }

  #isListingDue(): boolean {
    const { tenure } = this.#manifest
    return tenure === undefined || this.clock.nowMs() - this.#listedMs >= tenure.graceMs / 2
  }

  #resetSilence(): void {
    this.#silentSinceMs = undefined
    this.#silentMs = 0
  }

  async #readCommits(): Promise<void> {
    // A follower that has caught up requests one commit at a time, so that a poll wastes at most one request.
    for (let found = 0; ;) {
      const width = Math.max(1, Math.min(found >> 1, WINDOW_MAX))
      const first = this.#manifest.commit + 1
      const askedMs = this.clock.nowMs()
      const reads = await Promise.all(Array.from({ length: width }, (_, at) => this.bucket.readCommit(first + at)))
      const hasFence = reads.some((read) => read?.commit.fence !== undefined)
      if (hasFence && (await this.#loadNewer())) continue
      for (const read of reads) {
        if (read === undefined) {
          this.#silentSinceMs ??= this.clock.nowMs()
          this.#silentMs = Math.max(0, askedMs - this.#silentSinceMs)
          return
        }
        this.#apply(read)
        found++
      }
    }
  }

  #apply({ commit, dataAt }: ReadCommit): void {
    const apply = this.#manifest.prepare(commit, dataAt)
    this.#update ??= newUpdate()
    apply(this.#update)
    this.#resetSilence()
  }

  /** Loads the newest checkpoint if it is ahead of the manifest, and returns whether it was. */
  async #loadNewer(): Promise<boolean> {
    for (let tried = 0, missing = ''; ;) {
      const listedMs = this.clock.nowMs()
      const newest = await this.bucket.newest('checkpoints/')
      const isAhead = newest > this.#manifest.commit
      if (isAhead && newest === tried) throw damagedFrameError(missing, 'is missing')
      tried = newest
      missing = (isAhead && (await this.#load(newest))) || ''
      // The collector has just deleted part of this checkpoint, so there must be a newer one.
      if (missing !== '') continue
      this.#listedMs = listedMs
      return isAhead
    }
  }

  /** Returns the key of a missing object, or undefined on success. */
  async #load(number: number): Promise<string | undefined> {
    const keys = [checkpointKey(number)]
    const object = await this.bucket.get(keys[0])
    if (object === undefined) return keys[0]
    const checkpoint = decodeCheckpoint(number, object)
    if (checkpoint.tenure.logId !== (this.#manifest.tenure ?? checkpoint.tenure).logId)
      throw damagedFrameError(keys[0], 'belongs to another log')
    const manifest = ManifestState.of(checkpoint)
    for (const { serial, removed } of checkpoint.pages) {
      const key = pageKey(manifest.epoch, serial)
      const page = await this.bucket.get(key)
      if (page === undefined) return key
      const skipped = new Set(removed)
      manifest.addRows(decodePage(key, manifest.epoch, serial, page).files.filter((_, row) => !skipped.has(row)))
      keys.push(key)
    }
    manifest.addRows(checkpoint.files)
    this.#manifest = manifest
    // Any later fence may displace one of these, whose grace period begins only then.
    const fences = new Set(checkpoint.fences.map(commitKey))
    const garbage: ManifestCheckpoint['garbage'] = checkpoint.garbage.map(([key, ageMs]) => [
      key,
      fences.has(key) ? 0 : ageMs,
    ])
    this.#base = { commit: number, garbage, keys }
    this.#update = { ...newUpdate(), isReloaded: true }
    this.#resetSilence()
    return undefined
  }
}
