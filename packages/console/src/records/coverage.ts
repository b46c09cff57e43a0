// The offsets that a search has covered. The cost of each step depends on one partition's ranges, and not on the number of partitions.

/** A range of offsets in one partition. */
export interface OffsetRange {
  /** The partition's number, starting at 0. */
  partition: number
  /** The first offset. */
  from: number
  /** One past the last offset. */
  to: number
}

/** Ranges in shared memory. A search passes them with every slice, and a plain array would be copied each time. */
export interface SharedRanges {
  /** The ranges of partition `p` are in `bounds`, from `starts[p]` to `starts[p + 1]`. */
  starts: Int32Array
  /** Pairs of `from` and `to`. */
  bounds: Float64Array
}

/** Invariants: each list of `#covered` is sorted, and its ranges do not touch. `searched` is the size of their overlap with `#wanted`. */
export class Coverage {
  /** The number of offsets to search. */
  readonly total: number
  searched = 0
  readonly #wanted: Map<number, OffsetRange>
  readonly #covered = new Map<number, OffsetRange[]>()

  /** `wanted` has at most one range for each partition. */
  constructor(wanted: readonly OffsetRange[]) {
    this.#wanted = new Map(wanted.map((range) => [range.partition, range]))
    this.total = wanted.reduce((sum, { from, to }) => sum + to - from, 0)
  }

  add(range: OffsetRange): void {
    const { partition } = range
    let { from, to } = range
    if (from >= to) return
    const known = this.#covered.get(partition) ?? []
    for (const other of known) {
      if (other.to < range.from || other.from > range.to) continue
      this.searched -= this.#countWanted(other)
      from = Math.min(from, other.from)
      to = Math.max(to, other.to)
    }
    const merged = { partition, from, to }
    this.searched += this.#countWanted(merged)
    const [before, after] = [known.filter((other) => other.to < from), known.filter((other) => other.from > to)]
    this.#covered.set(partition, before.concat(merged, after))
  }

  /** The covered ranges, by partition and offset. */
  ranges(): OffsetRange[] {
    return [...this.#covered].sort(([one], [other]) => one - other).flatMap(([, ranges]) => ranges)
  }

  /** The covered ranges of the first `partitions` partitions. */
  share(partitions: number): SharedRanges {
    const lists = Array.from({ length: partitions }, (_, partition) => this.#covered.get(partition) ?? [])
    const numbers = lists.flat().flatMap(({ from, to }) => [from, to])
    const starts = new Int32Array(new SharedArrayBuffer((partitions + 1) * Int32Array.BYTES_PER_ELEMENT))
    const bounds = new Float64Array(new SharedArrayBuffer(numbers.length * Float64Array.BYTES_PER_ELEMENT))
    for (const [partition, { length }] of lists.entries()) starts[partition + 1] = starts[partition] + 2 * length
    bounds.set(numbers)
    return { starts, bounds }
  }

  #countWanted({ partition, from, to }: OffsetRange): number {
    const wanted = this.#wanted.get(partition)
    return wanted === undefined ? 0 : Math.max(Math.min(to, wanted.to) - Math.max(from, wanted.from), 0)
  }
}

export function rangesIn({ starts, bounds }: SharedRanges, partition: number): OffsetRange[] {
  const ranges: OffsetRange[] = []
  for (let at = starts[partition]; at < starts[partition + 1]; at += 2)
    ranges.push({ partition, from: bounds[at], to: bounds[at + 1] })
  return ranges
}
