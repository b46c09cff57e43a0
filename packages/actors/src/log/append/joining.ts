// A server gets each request in a callback of its own. If a producer closed its batches after each callback, every request would cost a
// batch in the socket, the writer and each reader. So while its appends overlap, it keeps them open until the event loop's turn ends.
// Only a shared log and a cluster do so. A plain log's batches cost less than it would lose by not syncing while the turn lasts.

/** A larger call of `appendBatch` already spreads the cost of a batch over enough records. */
export const JOINED_CALL_BYTES_MAX = 8 * 1024
/** A batch of this size waits for no further call. With one more, it still fits a shared log's direct connection. */
export const JOINED_BATCH_BYTES = 16 * 1024
/** A long turn publishes after this many callbacks. The log then works beside it, and a burst still reaches all of a group's consumers. */
export const JOINED_CALLBACKS_MAX = 16

/**
 * One turn in which a producer joins its appends. It decides where records without a key go. Within a callback they rotate as always, but
 * each callback begins at the same partition as the one before. Otherwise few of them would meet in a batch. Pure.
 */
export class JoinedTurn {
  /** The callbacks that have appended. */
  callbacks = 0
  /** The partition at which a callback begins. */
  readonly #first: number
  /** The partition at which the rotation continues after the turn. */
  #next: number

  constructor(partitionNext: number) {
    this.#first = partitionNext
    this.#next = partitionNext
  }

  /** Call at the end of a callback. Returns the partition at which the next one begins. */
  rewind(partitionNext: number): number {
    this.#next = this.end(partitionNext)
    this.callbacks++
    return this.#first
  }

  /** Returns the partition at which the rotation continues. */
  end(partitionNext: number): number {
    return partitionNext === this.#first ? this.#next : partitionNext
  }
}
