import { batchBaseOffset, batchLength, INDEX_INTERVAL_BYTES, type ReadPosition, type Region } from '@walrus-log/core'

const WINDOWS_MAX = 32
const ENDS_MAX = 4
/** Enough for the part of an open segment that its index lacks. */
const MARKS_MAX = 128
/** The distance between cached positions. A reader that continues between two of them rereads at most about this many bytes. */
const SPACING_BYTES = 8 * 1024

/** The positions from one read: its first batch, some batches in between, and its end. */
interface KnownWindow {
  next: ReadPosition
  offsets: number[]
  positions: number[]
}

/** Where a search for an offset starts. Without a cached position nearby, it starts at the index entry or `floor`, whichever is closer. */
export type SearchStart = ReadPosition | { offset: number; floor: ReadPosition | undefined }

/**
 * Caches the batch positions found by a partition's recent reads and writes, because the index of an open segment may lag by megabytes.
 * Callers give only an offset, and usually continue within or right after their previous read, or ask for the last batch.
 */
export class ReadPositions {
  /** Both lists are ordered oldest first. */
  readonly #windows: KnownWindow[] = []
  readonly #ends: ReadPosition[] = []
  /** Spread over the latest segment that was read, for readers that jump. */
  #marks: ReadPosition[] = []

  find(offset: number): SearchStart {
    const window = this.#windows.findLast(({ offsets, next }) => offsets[0] <= offset && offset <= next.offset)
    if (window?.next.offset === offset) return window.next
    if (window !== undefined) {
      const index = window.offsets.findLastIndex((known) => known <= offset)
      return { ...window.next, offset: window.offsets[index], position: window.positions[index] }
    }
    let floor = this.#ends.findLast((end) => end.offset <= offset)
    if (floor?.offset === offset) return floor
    for (const { next } of this.#windows) if (next.offset <= offset && next.offset > (floor?.offset ?? -1)) floor = next
    const mark = this.#marks.findLast((known) => known.offset <= offset)
    return { offset, floor: mark !== undefined && mark.offset > (floor?.offset ?? -1) ? mark : floor }
  }

  /** Caches the positions of the batches in `region`. They take up `bytes`, and end at `next`. */
  addWindow(region: Region, bytes: number, next: ReadPosition): void {
    const window: KnownWindow = { next, offsets: [], positions: [] }
    for (let at = 0, atNoted = -SPACING_BYTES; at < bytes; at += batchLength(region, at)) {
      if (at - atNoted < SPACING_BYTES) continue
      atNoted = at
      window.offsets.push(batchBaseOffset(region, at))
      window.positions.push(next.position - bytes + at)
    }
    this.#mark(next)
    this.#windows.push(window)
    if (this.#windows.length > WINDOWS_MAX) this.#windows.shift()
  }

  #mark(position: ReadPosition): void {
    const last = this.#marks.at(-1)
    if (last === undefined || position.baseOffset > last.baseOffset) this.#marks = [position]
    else if (position.baseOffset === last.baseOffset && position.position >= last.position + INDEX_INTERVAL_BYTES)
      this.#marks.push(position)
    if (this.#marks.length > MARKS_MAX) this.#marks.shift()
  }

  /** Remembers the position of a high watermark. */
  addEnd(end: ReadPosition): void {
    if (this.#ends.at(-1)?.offset === end.offset) return
    this.#mark(end)
    this.#ends.push(end)
    if (this.#ends.length > ENDS_MAX) this.#ends.shift()
  }
}
