import {
  type CleanupConfig,
  type Compression,
  DELETE_GRACE_MS_DEFAULT,
  decodeError,
  type KnownTimes,
  systemErrorCode,
  type WalrusError,
} from '@walrus-log/core'
import { performance } from '../../runtime/timers.js'
import type { ReaderPool } from '../pool/reader-pool.js'

export interface RewriteStep {
  /** Whether another step has work to do right away, without waiting for the next seal. */
  isMore: boolean
  /** When time-based work is next due, by `performance.now`, or Infinity if never. */
  dueMs: number
  /** Set if an error prevented a segment from being rewritten. */
  error?: WalrusError
}

/** The offset below which a partition's tombstones may be removed. Readers rely on it to learn that they have missed one. */
export interface PurgeLimit {
  offset: number
  /** Asks for a higher offset, which a later pass gets. */
  raise(offset: number): void
}

/** Whether the topic's sealed segments are ever compacted or compressed. */
export const isRewritten = (config: CleanupConfig): boolean =>
  config.cleanup === 'compact' || compressionOf(config) !== undefined

const compressionOf = ({ compression }: CleanupConfig): Compression | undefined =>
  compression === 'none' ? undefined : compression

/** The host's progress in compacting and then compressing one partition's sealed segments. */
export class Rewriting {
  isQueued = false
  /** Segments below this base offset need no further compression. */
  #compressedTo = 0
  #dueMs = Number.POSITIVE_INFINITY
  /** The shared flag that aborts the current step. */
  #stop: SharedArrayBuffer | undefined
  /** Segments from this offset on may be stubs. They are downloaded once before compaction, which would otherwise fetch them in every pass. */
  stubsFrom: number | undefined
  #isDiskFull = false

  constructor(mayHaveStubs: boolean) {
    if (mayHaveStubs) this.stubsFrom = 0
  }

  /** Segments from this offset on must be compressed before they are offloaded, unless the disk is too full to compress them. */
  compressedTo(config: CleanupConfig): number {
    return compressionOf(config) === undefined || this.#isDiskFull ? Number.POSITIVE_INFINITY : this.#compressedTo
  }

  /** Runs one compaction pass, or else compresses one segment. Throws I/O and corruption errors. */
  async step(
    pool: ReaderPool,
    config: CleanupConfig,
    place: { partitionDirectory: string; openBaseOffset: number },
    times: KnownTimes,
    purged: PurgeLimit,
    onRewritten: (base: number | 'all') => void,
  ): Promise<RewriteStep> {
    const stop = new SharedArrayBuffer(4)
    this.#stop = stop
    this.#isDiskFull = false
    try {
      if (config.cleanup === 'compact' && this.stubsFrom !== undefined) {
        this.stubsFrom = await pool.store.recall({ ...place, done: this.stubsFrom, stop })
        this.#compressedTo = 0
        return { isMore: true, dueMs: this.#dueMs }
      }
      if (config.cleanup === 'compact') {
        const { deleteGraceMs = DELETE_GRACE_MS_DEFAULT } = config
        const request = { ...place, ...times, deleteGraceMs, tombstonesBelow: purged.offset, stop }
        const { rewritten, isMore, dueMs, heldBelow = 0 } = await pool.store.compact(request)
        if (heldBelow > purged.offset) purged.raise(heldBelow)
        this.#dueMs = performance.now() + dueMs - times.nowMs
        if (rewritten > 0) {
          this.#compressedTo = 0
          onRewritten('all')
        }
        if (isMore) return { isMore, dueMs: this.#dueMs }
      }
      const compression = compressionOf(config)
      const dueMs = this.#dueMs
      if (compression === undefined) return { isMore: false, dueMs }
      const { done, isMore, error } = await pool.store.compress({
        ...place,
        compression,
        done: this.#compressedTo,
        stop,
      })
      if (isMore && done > this.#compressedTo) onRewritten(done - 1)
      this.#compressedTo = done
      return { isMore, dueMs, error: error && (decodeError(error) as WalrusError) }
    } catch (error) {
      this.#isDiskFull = systemErrorCode(error) === 'DISK_FULL'
      // The pass may have replaced some segments before it failed.
      onRewritten('all')
      throw error
    } finally {
      this.#stop = undefined
    }
  }

  /** Asks the current step to stop soon. Unfinished segments stay unchanged. */
  stop(): void {
    if (this.#stop !== undefined) Atomics.store(new Int32Array(this.#stop), 0, 1)
  }
}
