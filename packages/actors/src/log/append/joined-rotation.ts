import { partitionAfter } from './partitioner.js'

const CALLBACKS_PER_PARTITION = 16
/** A load has ended if no appends overlap for this long. */
const LOAD_GAP_MS = 100

/**
 * Decides where records without a key go while a producer joins its appends. Within a callback they rotate as always, but the callbacks
 * begin at a common partition, or few of them would meet in a batch. That role moves on between two turns, by deficit round robin, so every
 * partition has it for equally many callbacks. A load first rotates as always for one round, so that a short burst still reaches all of a
 * group's consumers.
 *
 * The methods that take the partition of the next record return the one to use instead. Pure.
 */
export class JoinedRotation {
  /** The common partition. */
  #first: number | undefined
  /** By partition: the callbacks that have begun there, less those that it was due in its past rounds. */
  readonly #served: number[] = []
  /** Where the producer's own rotation continues. Undefined unless its callbacks begin at `#first`. */
  #own: number | undefined
  /** The callbacks of this load, and when its last turn began. */
  #callbacks = 0
  #beganMs = 0

  begin(nowMs: number): void {
    if (nowMs - this.#beganMs > LOAD_GAP_MS) this.#callbacks = 0
    this.#beganMs = nowMs
  }

  enter(next: number, partitions: number): number {
    if (this.#own === undefined && this.#callbacks < CALLBACKS_PER_PARTITION * partitions) return next
    this.#own ??= next
    this.#first ??= next
    return this.#first
  }

  /** Call at the end of a callback. */
  rewind(next: number, partitions: number): number {
    const first = this.#first!
    if (this.#own !== undefined && next !== first) this.#served[first] = (this.#served[first] ?? 0) + 1
    this.#callbacks++
    return this.enter(next, partitions)
  }

  leave(next: number, partitions: number): number {
    const own = this.#own
    if (own === undefined) return next
    this.rewind(next, partitions)
    this.#own = undefined
    for (let first = this.#first!; this.#served[first] >= CALLBACKS_PER_PARTITION; first = this.#first) {
      this.#served[first] -= CALLBACKS_PER_PARTITION
      this.#first = partitionAfter(first, partitions)
    }
    return own
  }
}
