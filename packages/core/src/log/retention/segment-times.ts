import { systemErrorCode } from '../../errors.js'
import type { SegmentIndex } from '../../format/index-file.js'
import { loadSegmentHeader } from '../../segment/seal.js'
import type { FileSystem } from '../../storage/file-system.js'

/** The day of this format's first version: an earlier date in a file means that the clock was wrong. */
const FORMAT_SINCE_MS = Date.UTC(2026, 10, 24)

/** What is known of the time besides the dates in the files. */
export interface KnownTimes {
  nowMs: number
  /** When the topic was made, by the clock of that day. */
  topicCreatedMs?: number
  /** Since when the segment that takes writes is known to do so; left out: since now. */
  openSinceMs?: number
}

/**
 * The times at which a partition's segments were written, also if the clock was wrong. A date in a file may lie in
 * the future, or before anything can have been written. Such a segment counts as old as the next one with a possible
 * date, and at most as old as the segment that takes writes is known to be. So it is kept too long rather than too
 * short.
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
  /** Of the segments before `before`, none that follows `after` has a date that can be true: the last answer of `#behind`. */
  #found = { after: Number.POSITIVE_INFINITY, before: Number.POSITIVE_INFINITY, createdMs: 0 }

  /** `bases`: of all segments, ascending. */
  constructor(fs: FileSystem, directory: string, bases: readonly number[], known: KnownTimes) {
    const { nowMs, topicCreatedMs = 0, openSinceMs = nowMs } = known
    this.#fs = fs
    this.#directory = directory
    this.#bases = bases
    this.#nowMs = nowMs
    // What is later than now cannot say what is too early.
    this.#possibleFromMs = Math.max(0, ...[FORMAT_SINCE_MS, topicCreatedMs].filter((ms) => ms <= nowMs))
    this.#openSinceMs = Math.min(openSinceMs, nowMs)
  }

  /** Whether a date that the log's own clock gave can be true. */
  isPossible(ms: number): boolean {
    return ms >= this.#possibleFromMs && ms <= this.#nowMs
  }

  /** When the segment was sealed. */
  sealedMs({ baseOffset, sealedMs }: SegmentIndex): number {
    return this.isPossible(sealedMs) ? sealedMs : this.#behind(baseOffset)
  }

  /** Time of the segment's latest record: as its producer gave it, but no later than the seal. */
  latestMs(index: SegmentIndex): number {
    const sealedMs = this.sealedMs(index)
    // Early records may be given an early time; but not by a clock that was wrong as the segment was begun.
    if (index.timestampMax < this.#possibleFromMs && !this.#isBegunInTime(index.baseOffset)) return sealedMs
    return Math.min(index.timestampMax, sealedMs)
  }

  #isBegunInTime(base: number): boolean {
    const createdMs = loadSegmentHeader(this.#fs, this.#directory, base)?.createdMs
    return createdMs !== undefined && createdMs >= this.#possibleFromMs
  }

  /** When the next segment was begun whose date can be true. */
  #behind(base: number): number {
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

/** Of the segment that begins with `base`; infinite where its date cannot be true, undefined where there is no such segment. */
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
