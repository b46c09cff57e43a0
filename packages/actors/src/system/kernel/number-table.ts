const SLOTS_FIRST = 64
const NUMBER_MAX = 0x7fff_ffff

/**
 * A table of values keyed by increasing numbers, which it assigns. A `Map` would reallocate its table every few changes. Each old table
 * points to its successor, so one in the old generation would keep all later tables and their values alive through young collections.
 *
 * Invariants: a value's index is its number modulo the slot count; at most half the slots are used.
 */
export class NumberTable<Value extends { readonly number: number }> {
  #slots: (Value | null)[] = new Array(SLOTS_FIRST).fill(null)
  #number: number
  count = 0

  constructor(number: number) {
    this.#number = number
  }

  /** Returns a number whose slot is free. Call `put` next. */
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

  /** The value must be in the table. */
  remove(value: Value): void {
    this.#slots[this.#slotOf(value.number)] = null
    this.count--
  }

  all(): Value[] {
    return this.#slots.filter((value) => value !== null)
  }

  #slotOf(number: number): number {
    return number & (this.#slots.length - 1)
  }

  /** Numbers that differ modulo n also differ modulo 2n, so growing causes no collisions. */
  #grow(): void {
    const values = this.all()
    this.#slots = new Array(2 * this.#slots.length).fill(null)
    for (const value of values) this.#slots[this.#slotOf(value.number)] = value
  }
}
