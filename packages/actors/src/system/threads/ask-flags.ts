import { notifyAll, waitWhile } from '../../runtime/lanes/doorbell.js'
import type { AskFlags } from '../kernel/contract.js'
import type { AskFlag } from '../kernel/envelope.js'
import type { LaneTransport } from '../transport/lane-transport.js'
import { CELL_WANTED_AT } from '../transport/layout.js'
import type { Loop } from './loop.js'

const VALUE_MAX = 0x7fff_ffff

/**
 * Each flag is a word in one of the asking thread's credit cells, and is raised while the word holds the flag's value. Only that thread
 * writes the word, and it uses each value once, so it can reuse a word without asking who still reads it.
 */
export class SharedAskFlags implements AskFlags {
  readonly #transport: LaneTransport
  readonly #loop: Loop
  readonly #words: Int32Array
  /** The last flag's value, which is never 0. The first is random, because a later thread with the same number reuses the words. */
  #value: number | undefined

  constructor(transport: LaneTransport, loop: Loop) {
    this.#transport = transport
    this.#loop = loop
    this.#words = transport.memory.cells
  }

  raise(): { flag: AskFlag; lower(): void } {
    const { cells, thread } = this.#transport
    const cell = cells.take(thread, 0, 0, 0)
    const at = cell.at + CELL_WANTED_AT
    this.#value = ((this.#value ?? Math.floor(Math.random() * VALUE_MAX)) % VALUE_MAX) + 1
    Atomics.store(this.#words, at, this.#value)
    const lower = (): void => {
      Atomics.store(this.#words, at, 0)
      notifyAll(this.#words, at)
      cells.free(thread, cell)
    }
    return { flag: [at, this.#value], lower }
  }

  isRaised(flag: AskFlag): boolean {
    return Atomics.load(this.#words, flag[0]) === flag[1]
  }

  whenLowered(flag: AskFlag, then: () => void): () => void {
    const [at, value] = flag
    let isWatching = true
    const check = (): void => {
      if (!isWatching) return
      if (this.isRaised(flag)) wait()
      else then()
    }
    const wait = (): void => void waitWhile(this.#words, at, value).then(check)
    // A blocking loop would not see the wait end.
    this.#loop.stayOpen(true)
    wait()
    return () => {
      isWatching = false
      this.#loop.stayOpen(false)
      // This ends the wait, even if the asker's thread has died.
      notifyAll(this.#words, at)
    }
  }
}
