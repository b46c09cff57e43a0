import type { GapReason, ReadGap } from '@walrus-log/core'

/**
 * A range of missing records: `'data-loss'` if they were damaged or lost, `'trimmed'` if they were removed on purpose.
 * It contains no records. Check `batch.gap` to distinguish it from a batch.
 */
export class Gap implements Iterable<never> {
  /** Why the records are missing. */
  readonly gap: GapReason
  /** The partition of the missing records. */
  readonly partition: number
  /** Offset of the first missing record. */
  readonly from: number
  /** Offset of the first record after the gap. */
  readonly to: number

  /** @internal */
  constructor({ reason, from, to }: ReadGap, partition: number) {
    this.gap = reason
    this.partition = partition
    this.from = from
    this.to = to
  }

  /** For compatibility with `Batch`. */
  get baseOffset(): number {
    return this.from
  }

  /** Always 0. */
  get count(): number {
    return 0
  }

  /** Yields nothing, so a loop over a batch's records also accepts a gap. */
  [Symbol.iterator](): Iterator<never, undefined> {
    return { next: () => ({ done: true, value: undefined }) }
  }

  /** Returns the gap itself, for compatibility with `Batch`. */
  copy(): this {
    return this
  }
}
