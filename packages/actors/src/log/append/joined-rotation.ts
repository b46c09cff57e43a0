import { partitionAfter } from './partitioner.js'

/** Few enough that a burst of requests still reaches all of a group's consumers. */
const CALLBACKS_PER_PARTITION = 16

/**
 * Decides where records without a key go while a producer joins its appends. Within a callback they rotate as always, but the callbacks
 * begin at a common partition, or few of them would meet in a batch. Every partition has that role for equally many callbacks, whatever
 * the sizes of the turns. Each method takes the partition of the next record, and returns the one to use instead. Pure.
 */
export class JoinedRotation {
  /** The common partition. */
  #first: number | undefined
  #callbacksLeft = CALLBACKS_PER_PARTITION
  /** Where the producer's own rotation continues. Undefined unless its callbacks begin at `#first`. */
  #own: number | undefined

  enter(next: number): number {
    this.#own ??= next
    this.#first ??= next
    return this.#first
  }

  /** Call at the end of a callback. */
  rewind(next: number, partitions: number): number {
    if (this.#own !== undefined && next !== this.#first && --this.#callbacksLeft === 0) {
      this.#first = partitionAfter(this.#first!, partitions)
      this.#callbacksLeft = CALLBACKS_PER_PARTITION
    }
    return this.enter(next)
  }

  leave(next: number, partitions: number): number {
    const own = this.#own
    if (own === undefined) return next
    this.rewind(next, partitions)
    this.#own = undefined
    return own
  }
}
