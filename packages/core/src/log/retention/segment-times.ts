import { maxOf } from '../../arrays.js'
import { systemErrorCode } from '../../errors.js'
import type { SegmentIndex } from '../../format/index-file.js'
import { loadSegmentHeader } from '../../segment/seal.js'
import type { FileSystem } from '../../storage/file-system.js'

/** The date of this format's first version. An earlier date in a file means that the clock was wrong. */
const FORMAT_SINCE_MS = Date.UTC(2026, 10, 24)

/** Reference times for checking the dates in the files. */
export interface KnownTimes {
  nowMs: number
  /** The wall-clock time at which the topic was created. */
  topicCreatedMs?: number
  /** The open segment is known to have existed since this time. Defaults to now. */
  openSinceMs?: number
}

/**
 * Estimates when a partition's segments were written, even if the clock was wrong. A date in a file may be in the future or
 * impossibly early. Such a segment is dated by the creation of the next segment with a plausible date, capped at `openSinceMs`.
 * This errs on the side of retaining it for too long.
 *
 * Invariant: `sealedMs(index) <= nowMs` and `latestMs(index) <= nowMs`.
 */
export class SegmentTimes {
  readonly #fs: FileSystem
  readonly #directory: string
  readonly #bases: readonly number[]
  readonly #nowMs: number
  readonly #possibleFromMs: number
  readonly #openSinceMs: number
  /** Caches the last result of `#nextCreatedMs`. No segment between `after` and `before` has a plausible date. */
  #found = { after: Number.POSITIVE_INFINITY, before: Number.POSITIVE_INFINITY, createdMs: 0 }

  /** `bases` lists the base offsets of all segments, in ascending order. */
  constructor(fs: FileSystem, directory: string, bases: readonly number[], known: KnownTimes) {
    const { nowMs, topicCreatedMs = 0, openSinceMs = nowMs } = known
    this.#fs = fs
    this.#directory = directory
    this.#bases = bases
    this.#nowMs = nowMs
    // A time in the future cannot serve as a lower bound.
    this.#possibleFromMs = Math.max(0, maxOf([FORMAT_SINCE_MS, topicCreatedMs].filter((ms) => ms <= nowMs)))
    this.#openSinceMs = Math.min(openSinceMs, nowMs)
  }

  /** Whether a date from the log's own clock is plausible. */
  isPossible(ms: number): boolean {
    return ms >= this.#possibleFromMs && ms <= this.#nowMs
  }

  sealedMs({ baseOffset, sealedMs }: Pick<SegmentIndex, 'baseOffset' | 'sealedMs'>): number {
    return this.isPossible(sealedMs) ? sealedMs : this.#nextCreatedMs(baseOffset)
  }

  /** The latest record timestamp in the segment, capped at the time of sealing. */
  latestMs(index: Pick<SegmentIndex, 'baseOffset' | 'sealedMs' | 'timestampMax'>): number {
    const sealedMs = this.sealedMs(index)
    // A very old timestamp may be deliberate. Ignore it only if the segment's own creation time is implausible too.
    if (index.timestampMax < this.#possibleFromMs && !this.#hasPlausibleCreation(index.baseOffset)) return sealedMs
    return Math.min(index.timestampMax, sealedMs)
  }

  #hasPlausibleCreation(base: number): boolean {
    const createdMs = loadSegmentHeader(this.#fs, this.#directory, base)?.createdMs
    return createdMs !== undefined && createdMs >= this.#possibleFromMs
  }

  /** The creation time of the next segment that has a plausible date. */
  #nextCreatedMs(base: number): number {
    if (base >= this.#found.after && base < this.#found.before) return this.#found.createdMs
    for (const before of this.#bases) {
      if (before <= base) continue
      const createdMs = loadSegmentHeader(this.#fs, this.#directory, before)?.createdMs
      if (createdMs === undefined || !this.isPossible(createdMs)) continue
      this.#found = { after: base, before, createdMs: Math.min(createdMs, this.#openSinceMs) }
      return this.#found.createdMs
    }
    this.#found = { after: base, before: Number.POSITIVE_INFINITY, createdMs: this.#openSinceMs }
    return this.#openSinceMs
  }
}

/** The age of the segment at `base`. Infinity if its date is implausible, and undefined if it does not exist. */
export function segmentAgeMs(fs: FileSystem, directory: string, base: number, known: KnownTimes): number | undefined {
  try {
    const createdMs = loadSegmentHeader(fs, directory, base)?.createdMs
    if (createdMs === undefined) return undefined
    return new SegmentTimes(fs, directory, [], known).isPossible(createdMs) ? known.nowMs - createdMs : Infinity
  } catch (error) {
    if (systemErrorCode(error) === 'ENOENT') return undefined
    throw error
  }
}
