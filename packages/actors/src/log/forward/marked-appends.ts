/** Beyond this many, the oldest two are merged. */
const MARKS_MAX = 64

/** Marks are 32-bit numbers that wrap. */
export const isSince = (mark: number, since: number): boolean => ((mark - since) | 0) >= 0

/** For one partition: the lowest offset of the batches that this process has sent under each of the latest marks. See `EndMark`. Pure. */
export class MarkedAppends {
  readonly #lowest: { mark: number; offset: number }[] = []

  /** A batch that was first sent under `mark` has been stored at `offset`. */
  add(mark: number, offset: number): void {
    const lowest = this.#lowest
    const last = lowest.at(-1)
    if (last?.mark === mark) last.offset = Math.min(last.offset, offset)
    else if (lowest.push({ mark, offset }) > MARKS_MAX) {
      // A request that is this far behind then starts early, which skips nothing.
      const oldest = lowest.shift()!
      lowest[0].offset = Math.min(lowest[0].offset, oldest.offset)
      if (isSince(oldest.mark, lowest[0].mark)) lowest[0].mark = oldest.mark
    }
  }

  /** Lowers `next` to the first record that was sent after `since` was set. */
  before(since: number, next: number): number {
    return this.#lowest.reduce((end, { mark, offset }) => (isSince(mark, since) ? Math.min(end, offset) : end), next)
  }
}
