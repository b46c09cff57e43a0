/** Keeps one queue per address, so that an address with many items cannot delay or displace those of other addresses. */
export class FairQueue<Item extends { readonly address: string }> {
  /** In round-robin order. No queue is empty, and each has its oldest item first. */
  readonly #queues = new Map<string, Set<Item>>()

  get isEmpty(): boolean {
    return this.#queues.size === 0
  }

  add(item: Item): void {
    this.#queues.set(item.address, (this.#queues.get(item.address) ?? new Set<Item>()).add(item))
  }

  delete(item: Item): void {
    const queue = this.#queues.get(item.address)
    if (queue?.delete(item) && queue.size === 0) this.#queues.delete(item.address)
  }

  /** Removes the oldest item of the next address in round-robin order. */
  shift(): Item | undefined {
    for (const [address, queue] of this.#queues) {
      const [item] = queue
      queue.delete(item)
      this.#queues.delete(address)
      if (queue.size > 0) this.#queues.set(address, queue)
      return item
    }
    return undefined
  }

  /** The oldest item of the longest queue. */
  oldestOfLongest(): Item | undefined {
    let longest: Set<Item> | undefined
    for (const queue of this.#queues.values()) if (queue.size > (longest?.size ?? 0)) longest = queue
    return longest?.values().next().value
  }
}
