/** Beyond this many, the oldest are merged. */
const MARKS_MAX = 64

/** Marks are 32-bit numbers that wrap. */
export const isSince = (mark: number, since: number): boolean => ((mark - since) | 0) >= 0

/** For one partition: the lowest offset of the batches that this process has sent under each of the latest marks. See `EndMark`. Pure. */
export class MarkedAppends {
  readonly #lowest: { mark: number; offset: number }[] = []
  /** The latest mark and the lowest offset of all entries that have left `#lowest`. */
  #merged: { mark: number; offset: number } | undefined

  /** A batch that was first sent under `mark` has been stored at `offset`. */
  add(mark: number, offset: number): void {
    const lowest = this.#lowest
    const last = lowest.at(-1)
    if (last?.mark === mark) last.offset = Math.min(last.offset, offset)
    else if (lowest.push({ mark, offset }) > MARKS_MAX) {
      const oldest = lowest.shift()!
      this.#merged ??= oldest
      this.#merged.offset = Math.min(this.#merged.offset, oldest.offset)
      if (isSince(oldest.mark, this.#merged.mark)) this.#merged.mark = oldest.mark
    }
  }

  /**
   * Lowers `next` to the first record that was sent after `since` was set. If that mark has been merged, the result errs on the side that
   * skips nothing: a read stops late, or starts early. Pass `startMin` if it starts there.
   */
  before(since: number, next: number, startMin?: number): number {
    const merged = this.#merged
    const isEarly = startMin !== undefined && merged !== undefined && isSince(merged.mark, since)
    let end = isEarly ? Math.min(next, Math.max(merged.offset, startMin)) : next
    for (const { mark, offset } of this.#lowest) if (isSince(mark, since)) end = Math.min(end, offset)
    return end
  }
}
