/** A copy is made after this many deletions, plus a few for each entry, so that it costs little for each. */
const DELETIONS_MIN = 512
const DELETIONS_PER_ENTRY = 4

/**
 * A `Map` for many short-lived entries, which stays in V8's young generation.
 *
 * A `Map` replaces its table every few changes. Once a table is in the old generation, so are all its successors, and the dead ones keep
 * their entries alive until the next major collection. So `set` now and then continues in a copy. A loop over the entries must not call it.
 */
export class YoungMap<Key, Value> {
  #map = new Map<Key, Value>()
  /** The first `set` makes a copy. V8 would otherwise take `#map` for a constant, and discard the callers' compiled code at the first one. */
  #deletions = 2 * DELETIONS_MIN

  get size(): number {
    return this.#map.size
  }

  get(key: Key): Value | undefined {
    return this.#map.get(key)
  }

  has(key: Key): boolean {
    return this.#map.has(key)
  }

  set(key: Key, value: Value): void {
    if (this.#deletions > DELETIONS_MIN + DELETIONS_PER_ENTRY * this.#map.size) {
      this.#map = new Map(this.#map)
      this.#deletions = 0
    }
    this.#map.set(key, value)
  }

  delete(key: Key): boolean {
    this.#deletions++
    return this.#map.delete(key)
  }

  clear(): void {
    this.#deletions += this.#map.size
    this.#map.clear()
  }

  keys(): MapIterator<Key> {
    return this.#map.keys()
  }

  values(): MapIterator<Value> {
    return this.#map.values()
  }

  [Symbol.iterator](): MapIterator<[Key, Value]> {
    return this.#map.entries()
  }
}
