import type { Random } from '../../../core/test/support/random.js'
import type { VirtualClock } from '../../../core/test/support/virtual-clock.js'

/** Delivers messages between nodes: late, out of order, twice, or not at all. */
export class VirtualNetwork {
  /** The probabilities that a message is lost or duplicated. */
  lossRate = 0
  repeatRate = 0
  delayMsMax = 20
  /** Pairs of nodes that cannot reach each other, as `low-high`. */
  readonly cut = new Set<string>()
  /** Links that drop messages in one direction, as `from>to`. */
  readonly oneWay = new Set<string>()
  /** The probability that a message is very late, and its maximum delay. */
  lateRate = 0
  lateMsMax = 3000
  readonly #time: VirtualClock
  readonly #random: Random

  constructor(time: VirtualClock, random: Random) {
    this.#time = time
    this.#random = random
  }

  isCut(one: number, other: number): boolean {
    return one !== other && this.cut.has(`${Math.min(one, other)}-${Math.max(one, other)}`)
  }

  isLost(from: number, to: number): boolean {
    return this.isCut(from, to) || this.oneWay.has(`${from}>${to}`)
  }

  send(from: number, to: number, deliver: () => void): void {
    const times = this.#random() < this.repeatRate ? 2 : 1
    for (let time = 0; time < times; time++) {
      if (this.isLost(from, to) || this.#random() < this.lossRate) continue
      const isLate = this.lateRate > 0 && this.#random() < this.lateRate
      this.#time.after(this.#random() * (isLate ? this.lateMsMax : this.delayMsMax), () => {
        if (!this.isLost(from, to)) deliver()
      })
    }
  }
}
