import { firstValue } from '../payloads.js'

/** A producer publishes its count once per this many records. */
const PUBLISH_EVERY = 64

/** Supplies one producer's records, and signals when to stop. Owned by the producer's thread. */
export class Source {
  readonly #values: readonly Uint8Array[]
  readonly #words: Int32Array
  readonly #stopAt: number
  readonly #countAt: number
  readonly #recordsMax: number
  #next: number
  #count = 0
  #bytes = 0

  /** Another thread sets `words[stopAt]` when time is up. The count is published in `words[countAt]`. */
  constructor(
    values: readonly Uint8Array[],
    producer: number,
    recordsMax: number,
    control: { words: Int32Array; stopAt: number; countAt: number },
  ) {
    this.#values = values
    this.#words = control.words
    this.#stopAt = control.stopAt
    this.#countAt = control.countAt
    this.#recordsMax = recordsMax
    this.#next = firstValue(producer, values.length)
  }

  get isOver(): boolean {
    return this.#count >= this.#recordsMax || Atomics.load(this.#words, this.#stopAt) !== 0
  }

  get count(): number {
    return this.#count
  }

  get bytes(): number {
    return this.#bytes
  }

  /** The next payload, which the caller must not modify. */
  take(): Uint8Array {
    const value = this.#values[this.#next]
    this.#next = this.#next + 1 === this.#values.length ? 0 : this.#next + 1
    this.#count++
    this.#bytes += value.length
    if (this.#count % PUBLISH_EVERY === 0) this.publish()
    return value
  }

  /** The next `records` payloads, or fewer if the source is exhausted. */
  takeMany(records: number): Uint8Array[] {
    const values: Uint8Array[] = []
    while (values.length < records && !this.isOver) values.push(this.take())
    return values
  }

  publish(): void {
    Atomics.store(this.#words, this.#countAt, this.#count)
  }
}

/** Verifies that the records read match the records sent. */
export class Expectation {
  readonly #values: readonly Buffer[]
  readonly #topic: string
  #next: number
  #count = 0

  constructor(values: readonly Uint8Array[], producer: number, topic: string) {
    this.#values = values.map((value) => Buffer.from(value.buffer, value.byteOffset, value.byteLength))
    this.#next = firstValue(producer, values.length)
    this.#topic = topic
  }

  take(value: Uint8Array): void {
    if (!this.#values[this.#next].equals(value))
      throw new Error(`${this.#topic}: record ${this.#count} differs from what was sent`)
    this.#next = this.#next + 1 === this.#values.length ? 0 : this.#next + 1
    this.#count++
  }

  /** Throws unless exactly `count` records were read. */
  end(count: number): void {
    if (this.#count !== count)
      throw new Error(`${this.#topic}: ${this.#count} records were read, but ${count} were acknowledged`)
  }

  /** The length of the next expected value, for stores without framing. */
  get nextLength(): number {
    return this.#values[this.#next].length
  }
}
