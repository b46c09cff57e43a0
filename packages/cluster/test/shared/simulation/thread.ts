import type { SimulatedThread } from '../../../../actors/test/simulation/forwarded-log.js'
import { waitWhile } from '../../../../actors/test/simulation/virtual-time.js'
import type { Random } from '../../../../core/test/support/random.js'
import type { Owner, VirtualClock } from '../../../../core/test/support/virtual-clock.js'

/** A thread. The owner's writer, sync loop, reader pool and store thread run as events of its forwarding thread. */
export class Thread implements Owner, SimulatedThread {
  readonly host = 1
  isOver = false
  isStopped = false
  /** The events that came due while it was stopped. */
  readonly postponed: (() => void)[] = []
  readonly atEnd = new Set<() => void>()
  readonly machine
  readonly #posted: (() => void)[] = []

  constructor(clock: VirtualClock, random: Random) {
    const after = (ms: number, action: () => void) => clock.afterFor(this, ms, action)
    const soon = (action: () => void): void => void after(0, action)
    this.machine = { nowMs: clock.nowMs, dateMs: clock.dateMs, random, after, soon, waitWhile }
  }

  readonly post = (action: () => void): void => {
    this.#posted.push(action)
    this.machine.after(this.machine.random() / 4, () => this.#posted.shift()!())
  }

  readonly end = (): void => {
    this.isOver = true
    for (const release of [...this.atEnd]) release()
    this.atEnd.clear()
  }
}
