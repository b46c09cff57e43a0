import { waitWhile } from './doorbell.js'

/**
 * One thread's waits on words that other threads change. All callers that wait on a word share one `waitAsync`, because it cannot be
 * cancelled: each caller that gave up would otherwise leak a wait until the word changes.
 *
 * A caller may join a wait that was armed with an older value, and only a notification can end such a wait. A thread that changes a word
 * must therefore send a notification whenever the word has waiters.
 */
export class SharedWaits {
  readonly #words: Int32Array
  readonly #waitWhile: typeof waitWhile
  readonly #wakes = new Map<number, Set<() => void>>()

  constructor(words: Int32Array, wait: typeof waitWhile = waitWhile) {
    this.#words = words
    this.#waitWhile = wait
  }

  /** Calls `wake` once the word differs from `value`, unless `drop` is called first. The call may be immediate or spurious. */
  add(at: number, value: number, wake: () => void): void {
    if (Atomics.load(this.#words, at) !== value) return wake()
    const known = this.#wakes.get(at)
    if (known !== undefined) return void known.add(wake)
    const wakes = new Set([wake])
    this.#wakes.set(at, wakes)
    void this.#waitWhile(this.#words, at, value).then(() => {
      this.#wakes.delete(at)
      for (const wake of wakes) wake()
    })
  }

  /** Wakes all waiters, as if every word had changed. */
  wakeAll(): void {
    for (const wakes of this.#wakes.values()) for (const wake of wakes) wake()
  }

  drop(at: number, wake: () => void): void {
    this.#wakes.get(at)?.delete(wake)
  }
}
