// Handles objects that disappear from a mirror's bucket.

import { PRODUCERS_SUFFIX, segmentBases, segmentFileName, WalrusError } from '@walrus-log/core'
import type { StoreClock, StoredFile, StoreWriter } from '../protocol/index.js'
import type { Gap } from '../protocol/lost-objects.js'
import { LOST_KEY, offsetEndOf, parsePartitionPath } from './layout.js'

/** A segment may be offloaded for this long after its objects were verified. */
const CHECK_VALID_MS = 10_000
const CHECKS_MAX = 8
/** Limit on lost objects recorded for the next writer. Its first sweep finds the rest. */
const RECORDED_MAX = 100
/** After a failed repair, wait this many times as long as the repair took, so that retries barely delay the commits of other topics. */
const PAUSE_FACTOR = 10
const PAUSE_MS_MAX = 30_000

export interface RepairsListener {
  /** See `DamagedTopics.holdsBack`. */
  holdsBack(damaged: string, topic: string): boolean
  /** Called when more segments may be ready to offload. */
  onSettled(): void
  /** Called when a check fails with a permanent error. The segments stay on the disk, and the next `isPresent` call retries. */
  onCheckFailed(error: unknown): void
  onChecked(): void
}

/** Verifies a segment's objects before it is offloaded, asks the writer to replace lost objects, and tracks the incomplete topics. */
export class Repairs {
  /** For each topic that cannot be restored from the bucket, the error from the last repair. */
  errors: ReadonlyMap<string, WalrusError> = new Map()
  readonly #writer: StoreWriter
  readonly #clock: StoreClock
  readonly #listener: RepairsListener
  readonly #checkedMs = new WeakMap<StoredFile, number>()
  readonly #unchecked = new Set<StoredFile>()
  #isRetryDue = false
  #retryAtMs = 0

  constructor(writer: StoreWriter, clock: StoreClock, listener: RepairsListener) {
    this.#writer = writer
    this.#clock = clock
    this.#listener = listener
    writer.noteLost(writer.manifest.state.get(LOST_KEY)?.split(' ') ?? [])
  }

  get isDue(): boolean {
    return this.#writer.isRepairDue || this.#isRetryDue
  }

  /** The error that prevents acknowledging records in `topic`, or in any topic if it is omitted. */
  errorOf(topic?: string): WalrusError | undefined {
    for (const [lacking, error] of this.errors)
      if (topic === undefined || this.#listener.holdsBack(lacking, topic)) return error
    return undefined
  }

  /** Makes the next round check whether the lost objects are back, or no longer needed. */
  retry(): void {
    this.#isRetryDue ||= this.errors.size > 0
  }

  /** Like `retry`, but respects the backoff. */
  maybeRetry(): void {
    if (this.#clock.nowMs() >= this.#retryAtMs) this.retry()
  }

  /** Call this after a commit, so that files that are gone from the disk have already been removed or replaced in the manifest. */
  async run(): Promise<void> {
    const writer = this.#writer
    this.#isRetryDue = false
    const startMs = this.#clock.nowMs()
    const gaps = await writer.repair()
    const endMs = this.#clock.nowMs()
    this.#retryAtMs = endMs + Math.min(PAUSE_FACTOR * (endMs - startMs), PAUSE_MS_MAX)
    const byTopic = new Map<string, Gap[]>()
    for (const gap of gaps) {
      const { topic } = parsePartitionPath(gap.file.partition)
      byTopic.getOrInsert(topic, []).push(gap)
    }
    this.errors = new Map([...byTopic].map(([topic, found]) => [topic, this.#explain(found)]))
    // Keep only the newest keys. Older objects matter less, because a trim removes them first.
    const keys = [...new Set(gaps.map(({ key }) => key))].slice(-RECORDED_MAX).join(' ') || null
    if (keys !== (writer.manifest.state.get(LOST_KEY) ?? null)) await writer.commit({ state: [[LOST_KEY, keys]] })
    this.#listener.onSettled()
  }

  /** Whether the settled file was recently verified in the bucket. If its state is unknown, starts a check and calls `onSettled` afterwards. */
  isPresent(file: StoredFile): boolean {
    if (this.#writer.lacks(file)) return false
    if (this.#clock.nowMs() - (this.#checkedMs.get(file) ?? -Infinity) < CHECK_VALID_MS) return true
    const isIdle = this.#unchecked.size === 0
    this.#unchecked.add(file)
    if (isIdle) void this.#checkAll()
    return false
  }

  async #checkAll(): Promise<void> {
    const check = async (file: StoredFile): Promise<void> => {
      await this.#writer.check(file)
      this.#checkedMs.set(file, this.#clock.nowMs())
      this.#unchecked.delete(file)
    }
    // Yield, so that segments queried together are checked together.
    await undefined
    try {
      do {
        await Promise.all([...this.#unchecked].slice(0, CHECKS_MAX).map(check))
        this.#listener.onChecked()
        this.#listener.onSettled()
      } while (this.#unchecked.size > 0)
    } catch (error) {
      this.#unchecked.clear()
      this.#listener.onCheckFailed(error)
    }
  }

  #explain(gaps: readonly Gap[]): WalrusError {
    const { file, key } = gaps[0]
    const { files, next } = this.#writer.manifest.partitions.get(file.partition)!
    const bases = segmentBases([...files.keys()])
    let baseLast = 0
    for (const { file: lacking } of gaps) {
      if (lacking.partition !== file.partition) continue
      // A segment's `.producers` file is kept until the next segment is removed too.
      const baseMin = Number.parseInt(lacking.name, 10) + Number(lacking.name.endsWith(PRODUCERS_SUFFIX))
      baseLast = Math.max(baseLast, baseMin)
    }
    const last = files.get(segmentFileName(bases.find((base) => base >= baseLast) ?? baseLast))
    const end = last === undefined ? next : offsetEndOf(last)
    const others = gaps.length > 1 ? ` ${gaps.length - 1} more files of the topic lack objects too.` : ''
    const message = `the object ${key} is missing from the store, and the disk no longer has its part of ${file.partition}/${file.name}.${others} Put the missing objects back, or discard their records by trimming ${file.partition} before offset ${end}. Check that no lifecycle rule expires objects`
    return new WalrusError('SEGMENT_CORRUPT', message, { file: key })
  }
}
