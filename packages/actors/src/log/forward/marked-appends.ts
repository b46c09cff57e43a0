import type { Clock } from '@walrus-log/core'
import type { EndMark } from '../client/calls.js'

/** Beyond this many, the oldest are merged. */
const MARKS_MAX = 64

/** A batch that lies before the ends is committed, so its acknowledgement is on its way. This is how long a read allows for that. */
const ACKNOWLEDGEMENT_MS_MAX = 2000

/** Marks are 32-bit numbers that wrap. */
const isSince = (mark: number, since: number): boolean => ((mark - since) | 0) >= 0

/** A batch in flight, with the latest mark when it was first sent. */
export interface MarkedBatch {
  readonly mark: number
  onSettled?: (() => void)[] | undefined
}

/**
 * Whether the answer must wait for the batches that were sent since the mark. An end that has not moved includes none of them, so a read of a
 * stalled partition does not wait. A start takes no such risk: after a loss, it would skip them.
 */
export const awaitsBatches = ({ isStart, known }: EndMark, partition: number, next: number): boolean =>
  isStart || next > (known[partition] ?? 0)

/**
 * Waits for the lanes' `whenSettled`. A start waits to the end, or it would skip those batches. A read that stops at the ends gives up on
 * a batch that is held up. If only its acknowledgement was, the read includes it.
 */
export async function awaitBatches(
  { isStart }: EndMark,
  lanes: readonly (Promise<void> | undefined)[],
  clock: Pick<Clock, 'after'>,
): Promise<void> {
  if (lanes.every((lane) => lane === undefined)) return
  const { promise, resolve } = Promise.withResolvers<unknown>()
  const timer = isStart ? undefined : clock.after(ACKNOWLEDGEMENT_MS_MAX, () => resolve(undefined))
  void Promise.all(lanes).then(resolve)
  await promise
  timer?.cancel()
}

/** Resolves when the last of a lane's batches is `settled`, if it was first sent since the mark. */
export function whenSettled(batches: readonly MarkedBatch[], mark: number): Promise<void> | undefined {
  const last = batches.at(-1)
  if (last === undefined || !isSince(last.mark, mark)) return undefined
  return new Promise((resolve) => {
    last.onSettled = [...(last.onSettled ?? []), resolve]
  })
}

export function settled(batch: MarkedBatch | undefined): void {
  if (batch?.onSettled === undefined) return
  for (const resolve of batch.onSettled.splice(0)) resolve()
}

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
   * Lowers `next` to the first record that was sent after the mark was set. If that mark has been merged, the result errs on the side that
   * skips nothing: a read stops late, or starts early.
   */
  before({ number: since, isStart, known }: EndMark, partition: number, next: number): number {
    const merged = this.#merged
    const isEarly = isStart && merged !== undefined && isSince(merged.mark, since)
    let end = isEarly ? Math.min(next, Math.max(merged.offset, known[partition] ?? 0)) : next
    for (const { mark, offset } of this.#lowest) if (isSince(mark, since)) end = Math.min(end, offset)
    return end
  }
}
