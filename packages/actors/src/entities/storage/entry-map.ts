import type { KeyEntry } from './entry.js'

/** Hashing a longer key here would cost more than it saves. */
const HASHED_LENGTH_MAX = 40
const FNV_PRIME = 0x0100_0193

/**
 * A partition's entries by key. Most messages bring a new string for their key, and a `Map` of strings first looks each one up in V8's
 * table of all strings, in C++. That took 7 % of an ask's time. So this map finds an entry by a hash of its key. Pure.
 *
 * Invariant: a key is in at most one of the two maps.
 */
export class EntryMap {
  readonly #byHash = new Map<number, KeyEntry>()
  /** The entries with long keys, and those whose hash was taken. So keys that are chosen to collide cost no more than in a plain `Map`. */
  readonly #byKey = new Map<string, KeyEntry>()
  /** Random, because V8's hash of a number has no seed. */
  readonly #seed: number

  constructor(random: number) {
    this.#seed = (random * 2 ** 32) | 0
  }

  get(key: string): KeyEntry | undefined {
    const entry = key.length > HASHED_LENGTH_MAX ? undefined : this.#byHash.get(this.#hashOf(key))
    if (entry !== undefined && entry.key === key) return entry
    return this.#byKey.size === 0 ? undefined : this.#byKey.get(key)
  }

  /** The key must have no entry yet. */
  add(entry: KeyEntry): void {
    const { key } = entry
    if (key.length > HASHED_LENGTH_MAX || this.#byHash.getOrInsert(this.#hashOf(key), entry) !== entry)
      this.#byKey.set(key, entry)
  }

  delete(key: string): void {
    if (this.#byKey.size > 0 && this.#byKey.delete(key)) return
    const hash = this.#hashOf(key)
    if (this.#byHash.get(hash)?.key === key) this.#byHash.delete(hash)
  }

  *values(): Generator<KeyEntry, void, undefined> {
    yield* this.#byHash.values()
    yield* this.#byKey.values()
  }

  /** FNV-1a. */
  #hashOf(key: string): number {
    let hash = this.#seed
    for (let at = 0; at < key.length; at++) hash = Math.imul(hash ^ key.charCodeAt(at), FNV_PRIME)
    return hash
  }
}
