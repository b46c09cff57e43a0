import type { Random } from '../../../core/test/support/random.js'
import type { VirtualClock } from '../../../core/test/support/virtual-clock.js'

/** Takes messages from node to node: late, out of order, twice, or not at all. */
export class VirtualNetwork {
  /** How many of a hundred messages are lost, and come twice. */
  lossRate = 0
  repeatRate = 0
  delayMsMax = 20
  /** Pairs of nodes that do not hear each other, as `low-high`. */
  readonly cut = new Set<string>()
  /** Pairs of which the first one is not heard by the other, as `from>to`. */
  readonly oneWay = new Set<string>()
  /** How many of a hundred messages come very late, and how late. */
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
