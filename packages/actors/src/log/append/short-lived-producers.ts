// What the producers of one topic share in a thread that keeps creating them, such as one for each request. Pure; owned by that thread.
//
// Invariants: `#turnsHeld <= TURNS_MAX`; producers wait only while all turns are held; a released lane has used no sequence from
// `sequenceNext` on.

import { LANES_MAX } from '../../runtime/memory/layout.js'
import { Timeouts } from './timeouts.js'

/** How many of these producers have their first append in flight at once. That many records share a sync, and each needs a lane. */
const TURNS_MAX = 256

export class ShortLivedProducers {
  /** The first sequence of a new lane. A producer without a `producerId` may skip sequences, but never repeat one. */
  sequenceNext = 0
  readonly timeouts = new Timeouts()
  readonly #idFirst: number
  #created = 0
  #turnsHeld = 0
  #waiting: (() => boolean)[] = []
  /** The index of the first entry in `#waiting` that has not had its turn. */
  #waitingFrom = 0

  constructor(randomId: number) {
    this.#idFirst = randomId - (randomId % LANES_MAX)
  }

  /**
   * The producer id for batches in this lane. A cluster remembers each id for hours, so the id belongs to the lane's slot, which is reused,
   * and not to the producer.
   */
  idOf(lane: number): number {
    return this.#idFirst + lane
  }

  /** Where a new producer starts its rotation, so that records without a key still spread over the partitions. */
  firstPartition(partitions: number): number {
    return this.#created++ % partitions
  }

  /** Returns true if the caller has a turn now. Otherwise `begin` is called later, and returns whether the turn is still wanted. */
  takeTurn(begin: () => boolean): boolean {
    if (this.#turnsHeld === TURNS_MAX) {
      this.#waiting.push(begin)
      return false
    }
    this.#turnsHeld++
    return true
  }

  endTurn(): void {
    let isPassedOn = false
    while (!isPassedOn && this.#waitingFrom < this.#waiting.length) isPassedOn = this.#waiting[this.#waitingFrom++]()
    if (!isPassedOn) this.#turnsHeld--
    if (this.#waitingFrom < this.#waiting.length / 2) return
    this.#waiting.splice(0, this.#waitingFrom)
    this.#waitingFrom = 0
  }
}
