const SLOTS_FIRST = 64
const NUMBER_MAX = 0x7fff_ffff

/**
 * Values by growing numbers, which it gives out. A `Map` would make a new table every few changes. Its tables
 * point to their successors, so an old one would keep all later ones, with their content, from the garbage
 * collector's quick passes.
 *
 * Invariants: a value lies at its number modulo the slots; `count` is at most half of them.
 */
export class NumberTable<Value extends { readonly number: number }> {
  #slots: (Value | null)[] = new Array(SLOTS_FIRST).fill(null)
  #number: number
  count = 0

  constructor(number: number) {
    this.#number = number
  }

  /** A number whose slot is free: `put` follows. */
  next(): number {
    if (2 * this.count >= this.#slots.length) this.#grow()
    do this.#number = this.#number === NUMBER_MAX ? 1 : this.#number + 1
    while (this.#slots[this.#slotOf(this.#number)] !== null)
    return this.#number
  }

  put(value: Value): void {
    this.#slots[this.#slotOf(value.number)] = value
    this.count++
  }

  get(number: number): Value | undefined {
    const value = this.#slots[this.#slotOf(number)]
    return value !== null && value.number === number ? value : undefined
  }

  take(number: number): Value | undefined {
    const value = this.get(number)
    if (value === undefined) return undefined
    this.#slots[this.#slotOf(number)] = null
    this.count--
    return value
  }

  all(): Value[] {
    return this.#slots.filter((value) => value !== null)
  }

  #slotOf(number: number): number {
    return number & (this.#slots.length - 1)
  }

  /** Numbers that differ modulo the slots do so modulo twice as many. */
  #grow(): void {
    const values = this.all()
    this.#slots = new Array(2 * this.#slots.length).fill(null)
    for (const value of values) this.#slots[this.#slotOf(value.number)] = value
  }
}
