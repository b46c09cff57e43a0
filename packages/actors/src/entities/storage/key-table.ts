const INITIAL_SLOTS = 1024
/** The table doubles above this load factor, so a key takes 21 to 43 bytes. */
const LOAD_MAX = 0.75
/** The table halves below this load factor. */
const LOAD_MIN = 0.125
/** Keys are inserted in batches of this size, so that their cache misses overlap. */
const QUEUED_MAX = 64

/** Slots of 16 bytes, so that each fits in one cache line: two hash words, and the offset plus one. */
class Slots {
  readonly count: number
  /** The hash of slot n is at 4n and 4n + 1. */
  readonly hashes: Int32Array
  /** The offset of slot n is at 2n + 1. */
  readonly offsets: Float64Array

  constructor(count: number) {
    this.count = count
    // Write every page now, because a page that is read before it is written causes two page faults.
    this.hashes = new Int32Array(4 * count).fill(0)
    this.offsets = new Float64Array(this.hashes.buffer)
  }

  /** Returns the slot that holds this hash, or the free slot where it would be inserted. */
  find(low: number, high: number): number {
    const { hashes, offsets } = this
    const mask = this.count - 1
    let slot = low & mask
    while (offsets[2 * slot + 1] !== 0 && (hashes[4 * slot] !== low || hashes[4 * slot + 1] !== high))
      slot = (slot + 1) & mask
    return slot
  }

  /** Frees a slot, and shifts later keys back if the gap would otherwise hide them from a search. */
  vacate(slot: number): void {
    const { hashes, offsets } = this
    const mask = this.count - 1
    let hole = slot
    for (let next = (hole + 1) & mask; offsets[2 * next + 1] !== 0; next = (next + 1) & mask) {
      if (((next - hashes[4 * next]) & mask) < ((next - hole) & mask)) continue
      hashes.copyWithin(4 * hole, 4 * next, 4 * next + 4)
      hole = next
    }
    offsets[2 * hole + 1] = 0
  }

  /** Inserts the first `count` slots of another table. Returns the number of new keys. */
  take({ hashes, offsets }: Slots, count: number): number {
    let added = 0
    for (let from = 0; from < count; from++) {
      if (offsets[2 * from + 1] === 0) continue
      const slot = this.find(hashes[4 * from], hashes[4 * from + 1])
      if (this.offsets[2 * slot + 1] === 0) added++
      this.hashes[4 * slot] = hashes[4 * from]
      this.hashes[4 * slot + 1] = hashes[4 * from + 1]
      this.offsets[2 * slot + 1] = offsets[2 * from + 1]
    }
    return added
  }
}

/**
 * Maps each key to the offset of its newest state, without storing the keys: a slot holds a 64-bit hash and the offset. Readers must
 * compare the state's key, because a table of a million keys has a 1 in 40 million chance of a collision. The hash is keyed with a secret,
 * so that an attacker cannot search for collisions. Pure.
 *
 * Invariants: `#size <= LOAD_MAX * #slots.count`; keys are placed by linear probing; the offset of a free slot is 0; the first `#queued`
 * slots of `#queue` are newer than `#slots`.
 */
export class KeyTable {
  readonly #secret: Int32Array
  readonly #queue = new Slots(QUEUED_MAX)
  #queued = 0
  #slots = new Slots(INITIAL_SLOTS)
  #size = 0

  constructor(secret: readonly [number, number]) {
    this.#secret = Int32Array.from(secret)
  }

  /** Creates a table with a random secret. */
  static withRandomSecret(random: () => number): KeyTable {
    return new KeyTable([(random() * 2 ** 32) | 0, (random() * 2 ** 32) | 0])
  }

  get size(): number {
    this.#putQueued()
    return this.#size
  }

  /** Returns -1 if the key has no state. */
  get(key: Uint8Array): number {
    this.#putQueued()
    halfSipHash(key, 0, key.length, this.#secret, hash, 0)
    return this.#slots.offsets[2 * this.#slots.find(hash[0], hash[1]) + 1] - 1
  }

  /** The key is the `length` bytes that start at `from`. */
  set(bytes: Uint8Array, offset: number, from = 0, length = bytes.length): void {
    halfSipHash(bytes, from, length, this.#secret, this.#queue.hashes, 4 * this.#queued)
    this.#queue.offsets[2 * this.#queued + 1] = offset + 1
    if (++this.#queued === QUEUED_MAX) this.#putQueued()
  }

  delete(bytes: Uint8Array, from = 0, length = bytes.length): void {
    this.#putQueued()
    halfSipHash(bytes, from, length, this.#secret, hash, 0)
    const slots = this.#slots
    const slot = slots.find(hash[0], hash[1])
    if (slots.offsets[2 * slot + 1] === 0) return
    slots.vacate(slot)
    if (--this.#size >= LOAD_MIN * slots.count || slots.count === INITIAL_SLOTS) return
    this.#slots = new Slots(slots.count / 2)
    this.#slots.take(slots, slots.count)
  }

  /** Visits the offset of each key, in no particular order. */
  forEach(visit: (offset: number) => void): void {
    this.#putQueued()
    const { offsets } = this.#slots
    for (let at = 1; at < offsets.length; at += 2) if (offsets[at] !== 0) visit(offsets[at] - 1)
  }

  #putQueued(): void {
    if (this.#queued === 0) return
    const slots = this.#slots
    if (this.#size + this.#queued > LOAD_MAX * slots.count) {
      this.#slots = new Slots(2 * slots.count)
      this.#slots.take(slots, slots.count)
    }
    this.#size += this.#slots.take(this.#queue, this.#queued)
    this.#queued = 0
  }
}

const hash = new Int32Array(2)

/**
 * HalfSipHash-2-4, the algorithm of Jean-Philippe Aumasson and Daniel J. Bernstein, which needs only 32-bit words. Writes the result to
 * `into[to]` and `into[to + 1]`.
 */
export function halfSipHash(
  bytes: Uint8Array,
  from: number,
  length: number,
  secret: Int32Array,
  into: Int32Array,
  to: number,
): void {
  let v0 = secret[0]
  let v1 = secret[1] ^ 0xee
  let v2 = secret[0] ^ 0x6c79_6765
  let v3 = secret[1] ^ 0x7465_6462
  // Run one step per input word, then one per output word. The last input word holds the remaining bytes and the length.
  const words = (length >>> 2) + 1
  for (let step = 0; step < words + 2; step++) {
    const at = from + 4 * step
    let word = 0
    if (step < words - 1) word = bytes[at] | (bytes[at + 1] << 8) | (bytes[at + 2] << 16) | (bytes[at + 3] << 24)
    else if (step < words) {
      word = length << 24
      for (let rest = at; rest < from + length; rest++) word |= bytes[rest] << (8 * (rest - at))
    } else if (step === words) v2 ^= 0xee
    else v1 ^= 0xdd
    v3 ^= word
    for (let round = step < words ? 2 : 4; round > 0; round--) {
      v0 = (v0 + v1) | 0
      v1 = ((v1 << 5) | (v1 >>> 27)) ^ v0
      v2 = (v2 + v3) | 0
      v3 = ((v3 << 8) | (v3 >>> 24)) ^ v2
      v0 = (((v0 << 16) | (v0 >>> 16)) + v3) | 0
      v3 = ((v3 << 7) | (v3 >>> 25)) ^ v0
      v2 = (v2 + v1) | 0
      v1 = ((v1 << 13) | (v1 >>> 19)) ^ v2
      v2 = (v2 << 16) | (v2 >>> 16)
    }
    v0 ^= word
    if (step >= words) into[to + step - words] = v1 ^ v3
  }
}
