import { holdRings, releaseRings } from '../../runtime/lanes/doorbell.js'
import type { Machine } from '../common/machine.js'

/** A producer whose open batches wait for further appends. */
export interface JoiningProducer {
  /** Publishes them. */
  endJoining(): void
}

/** Publishes the batches that one thread's producers have kept open, at the end of the event loop's turn. */
export class TurnEnd {
  readonly #machine: Pick<Machine, 'soon'>
  readonly #producers: JoiningProducer[] = []
  #isDue = false

  constructor(machine: Pick<Machine, 'soon'>) {
    this.#machine = machine
  }

  add(producer: JoiningProducer): void {
    this.#producers.push(producer)
    if (!this.#isDue) this.#machine.soon(this.#onTurnEnd)
    this.#isDue = true
  }

  readonly #onTurnEnd = (): void => {
    this.#isDue = false
    this.publish()
  }

  /** May also be called earlier. The batches are published together, so that they share one write and one sync. */
  publish(): void {
    if (this.#producers.length === 0) return
    const isHolding = holdRings()
    try {
      for (const producer of this.#producers.splice(0)) producer.endJoining()
    } finally {
      if (isHolding) releaseRings()
    }
  }
}
