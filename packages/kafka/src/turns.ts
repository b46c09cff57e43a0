// Yields to the event loop during large requests. A request may list 200,000 items, and the thread also handles other connections and Raft.

import type { Clock } from '@walrus-log/core'
import { pushAll } from '@walrus-log/core'

/** Processing this many items takes a few milliseconds. */
const ITEMS_PER_TURN = 256

export const nextTurn = (clock: Pick<Clock, 'soon'>): Promise<void> => new Promise((resolve) => clock.soon(resolve))

/** Spreads the items of one request over turns of the event loop. */
export class Turns {
  readonly #clock: Pick<Clock, 'soon'>
  #items = 0

  constructor(clock: Pick<Clock, 'soon'>) {
    this.#clock = clock
  }

  /** Maps the items in groups of `atOnce`. The first group starts synchronously. */
  async map<Item, Result>(
    items: readonly Item[],
    map: (item: Item) => Promise<Result>,
    atOnce = ITEMS_PER_TURN,
  ): Promise<Result[]> {
    const results: Result[] = []
    for (let at = 0; at < items.length; at += atOnce) {
      if (this.#items >= ITEMS_PER_TURN) {
        this.#items = 0
        await nextTurn(this.#clock)
      }
      const some = items.slice(at, at + atOnce)
      this.#items += some.length
      pushAll(results, await Promise.all(some.map(map)))
    }
    return results
  }
}
