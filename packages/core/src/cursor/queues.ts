/** First in, first out. */
export class Queue<Item> {
  #items: (Item | undefined)[] = []
  #at = 0

  get size(): number {
    return this.#items.length - this.#at
  }

  get first(): Item | undefined {
    return this.size > 0 ? this.#items[this.#at] : undefined
  }

  push(item: Item): void {
    this.#items.push(item)
  }

  take(): Item | undefined {
    const item = this.first
    if (item === undefined) return undefined
    this.#items[this.#at++] = undefined
    if (this.#at >= TAKEN_MAX && this.#at >= this.size) {
      this.#items = this.#items.slice(this.#at)
      this.#at = 0
    }
    return item
  }

  keep(isKept: (item: Item) => boolean): void {
    this.#items = this.#items.filter((item) => item !== undefined && isKept(item))
    this.#at = 0
  }
}

/** The array is compacted only after this many items have been taken, so that the remaining items are seldom moved. */
const TAKEN_MAX = 1024

/** A binary min-heap, ordered by `rank`, which must not change while an item is in the heap. */
export class Heap<Item> {
  readonly #rank: (item: Item) => number
  #items: Item[] = []
  /** The items' ranks. Comparing these reads no item, and so misses the cache less often. */
  #ranks: number[] = []

  constructor(rank: (item: Item) => number) {
    this.#rank = rank
  }

  get size(): number {
    return this.#items.length
  }

  get first(): Item | undefined {
    return this.#items.length > 0 ? this.#items[0] : undefined
  }

  push(item: Item): void {
    const items = this.#items
    const ranks = this.#ranks
    const rank = this.#rank(item)
    let at = items.length
    for (; at > 0 && rank < ranks[(at - 1) >>> 1]; at = (at - 1) >>> 1) {
      items[at] = items[(at - 1) >>> 1]
      ranks[at] = ranks[(at - 1) >>> 1]
    }
    items[at] = item
    ranks[at] = rank
  }

  take(): Item | undefined {
    const items = this.#items
    const ranks = this.#ranks
    const { first } = this
    const last = items.pop()
    const rank = ranks.pop()!
    if (last === undefined || items.length === 0) return first
    let at = 0
    for (let child = 1; child < items.length; child = 2 * at + 1) {
      if (child + 1 < items.length && ranks[child + 1] < ranks[child]) child++
      if (ranks[child] >= rank) break
      items[at] = items[child]
      ranks[at] = ranks[child]
      at = child
    }
    items[at] = last
    ranks[at] = rank
    return first
  }

  keep(isKept: (item: Item) => boolean): void {
    const kept = this.#items.filter(isKept)
    this.#items = []
    this.#ranks = []
    for (const item of kept) this.push(item)
  }
}
