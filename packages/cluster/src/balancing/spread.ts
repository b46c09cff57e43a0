import { minOf } from '@walrus-log/core'

// Balances items (replicas or leases) across nodes: first the totals, then each topic.

/** A replica or a lease. */
export interface SpreadItem {
  node: number
  mayMoveTo(node: number): boolean
  /** Called before `node` changes. */
  onMove(to: number): void
}

/** One topic's items. The arrays are indexed like `Spread.#nodes`. */
interface Topic {
  /** The number of partitions, which is the maximum number of the topic's items on any one node. */
  size: number
  counts: number[]
  movable: Set<SpreadItem>[]
}

interface Choice {
  topic: Topic
  item: SpreadItem
}

/** Each step lowers the sum of squares of either the node totals or the per-topic counts, so `even` terminates and is idempotent. */
export class Spread {
  readonly #nodes: readonly number[]
  readonly #indexes: number[]
  readonly #sizes: ReadonlyMap<string, number>
  readonly #totals: number[]
  readonly #byName = new Map<string, Topic>()
  /** The topics, largest first. */
  #topics: Topic[] = []

  /** Items move only among `nodes`. `sizes` holds each topic's partition count. */
  constructor(nodes: readonly number[], sizes: ReadonlyMap<string, number>) {
    this.#sizes = sizes
    this.#nodes = nodes
    this.#indexes = [...nodes.keys()]
    this.#totals = nodes.map(() => 0)
  }

  /** Counts an item on a node. The item is immovable if `item` is omitted. Among equal items, the first one added moves first. */
  add(name: string, node: number, item?: SpreadItem): void {
    const at = this.#nodes.indexOf(node)
    if (at === -1) return
    const topic = this.#byName.get(name) ?? {
      size: this.#sizes.get(name)!,
      counts: this.#nodes.map(() => 0),
      movable: [],
    }
    this.#byName.set(name, topic)
    this.#put(topic, at, item)
  }

  /** The costs of placing another item of the topic on the node, for `cheapest`. */
  costsOf(name: string, node: number): number[] {
    const at = this.#nodes.indexOf(node)
    return [this.#totals[at], this.#byName.get(name)?.counts[at] ?? 0]
  }

  /** Balances the items. Set `areIndependent` if no move affects where other items may go; items can then be shifted along a chain of nodes. */
  even(areIndependent: boolean): void {
    this.#topics = [...this.#byName.values()].sort((one, other) => other.size - one.size)
    while (this.#evenTotals() || (areIndependent && this.#passAlong()) || this.#evenTopics());
  }

  #put(topic: Topic, at: number, item: SpreadItem | undefined): void {
    this.#totals[at]++
    topic.counts[at]++
    if (item === undefined) return
    topic.movable[at] ??= new Set()
    topic.movable[at].add(item)
  }

  #move({ topic, item }: Choice, from: number, to: number): void {
    this.#totals[from]--
    topic.counts[from]--
    topic.movable[from].delete(item)
    this.#put(topic, to, item)
    item.onMove(this.#nodes[to])
    item.node = this.#nodes[to]
  }

  #itemOf(topic: Topic, from: number, to: number): SpreadItem | undefined {
    for (const item of topic.movable[from] ?? []) if (item.mayMoveTo(this.#nodes[to])) return item
    return undefined
  }

  /** Picks an item from the topic for which `from` has the largest surplus over `to`. */
  #choose(from: number, to: number, surplusMin = Number.NEGATIVE_INFINITY): Choice | undefined {
    let best: Choice | undefined
    let needed = surplusMin
    for (const topic of this.#topics) {
      if (topic.size < needed) break
      const surplus = topic.counts[from] - topic.counts[to]
      const item = surplus >= needed && topic.counts[from] > 0 ? this.#itemOf(topic, from, to) : undefined
      if (item === undefined) continue
      best = { topic, item }
      needed = surplus + 1
    }
    return best
  }

  /** Moves items across the widest gap in `counts` until `tryMove` has failed for every gap above 1. Returns true if any item moved. */
  #closeGaps(counts: readonly number[], tryMove: (from: number, to: number) => boolean): boolean {
    const failed = new Set<number>()
    for (let hasMoved = false; ;) {
      let [gap, pair] = [1, -1]
      for (let from = 0; from < counts.length; from++) {
        for (let to = 0; to < counts.length; to++) {
          if (counts[from] - counts[to] <= gap || failed.has(from * counts.length + to)) continue
          gap = counts[from] - counts[to]
          pair = from * counts.length + to
        }
      }
      if (pair === -1) return hasMoved
      if (tryMove(Math.floor(pair / counts.length), pair % counts.length)) hasMoved = true
      else failed.add(pair)
    }
  }

  #evenTotals(): boolean {
    return this.#closeGaps(this.#totals, (from, to) => {
      const choice = this.#choose(from, to)
      if (choice !== undefined) this.#move(choice, from, to)
      return choice !== undefined
    })
  }

  /** Unloads a node that cannot move an item directly to a less loaded node: each node on the shortest path passes one item to the next. */
  #passAlong(): boolean {
    const totals = this.#totals
    // Nodes that a search from a fuller node has already visited need not be searched again.
    const seen = new Set<number>()
    for (const start of this.#indexes.toSorted((one, other) => totals[other] - totals[one])) {
      if (seen.has(start) || totals[start] - minOf(totals) < 2) continue
      seen.add(start)
      const paths = [[start]]
      for (const path of paths) {
        for (const to of this.#indexes) {
          if (seen.has(to) || this.#choose(path[0], to) === undefined) continue
          seen.add(to)
          const longer = [to, ...path]
          paths.push(longer)
          if (totals[start] - totals[to] < 2) continue
          for (const [step, from] of path.entries()) this.#move(this.#choose(from, longer[step])!, from, longer[step])
          return true
        }
      }
    }
    return false
  }

  /** Balances each topic. If a move would unbalance the totals, an item of another topic moves in the opposite direction. */
  #evenTopics(): boolean {
    let hasMoved = false
    for (const topic of this.#topics) {
      if (topic.size < 2) break
      const tryMove = (from: number, to: number): boolean => {
        const item = this.#itemOf(topic, from, to)
        if (item === undefined) return false
        if (this.#totals[from] <= this.#totals[to]) {
          const back = this.#choose(to, from, 1)
          if (back === undefined) return false
          this.#move(back, to, from)
        }
        this.#move({ topic, item }, from, to)
        return true
      }
      if (this.#closeGaps(topic.counts, tryMove)) hasMoved = true
    }
    return hasMoved
  }
}
