import type { Asker } from './asks.js'

let resolveMade: (value: unknown) => void
let rejectMade: (error: unknown) => void

function noteSettlers(resolve: (value: unknown) => void, reject: (error: unknown) => void): void {
  resolveMade = resolve
  rejectMade = reject
}

/**
 * A promise of a handler's answer. If the handler returns it and nothing else waits for it, the value goes straight to the dispatcher,
 * without a further promise or a turn of their queue. Errors always take the way of promises. The static methods are its maker's, who
 * calls `give` or `follow` or `refuse` once; they are static because users get the object.
 */
export class LaterAnswer extends Promise<unknown> {
  readonly #resolve = resolveMade
  readonly #reject = rejectMade
  #asker: Asker | undefined
  #isTaken = false
  #isDecided = false

  constructor() {
    super(noteSettlers)
  }

  static override get [Symbol.species](): PromiseConstructor {
    return Promise
  }

  // biome-ignore lint/suspicious/noThenProperty: a promise has one
  override then<Value = unknown, Caught = never>(
    onValue?: ((value: unknown) => Value | PromiseLike<Value>) | null,
    onError?: ((error: unknown) => Caught | PromiseLike<Caught>) | null,
  ): Promise<Value | Caught> {
    this.#isTaken = true
    return super.then(onValue, onError)
  }

  /** Tells the asker how any promise settles, and never within this call. */
  static tell(promise: PromiseLike<unknown>, asker: Asker): void {
    if (#asker in promise && !promise.#isTaken && !promise.#isDecided) {
      promise.#isTaken = true
      promise.#asker = asker
    } else tellLater(promise, asker)
  }

  /** `value` is no promise. */
  static give(answer: LaterAnswer, value: unknown): void {
    answer.#isDecided = true
    answer.#resolve(value)
    answer.#asker?.resolve(value)
  }

  /** `onLost` is called if it rejects and nothing waits for it. */
  static follow(answer: LaterAnswer, value: PromiseLike<unknown>, onLost: (error: unknown) => void): void {
    answer.#resolve(value)
    answer.#handOver(onLost)
  }

  static refuse(answer: LaterAnswer, error: unknown, onLost: (error: unknown) => void): void {
    answer.#reject(error)
    answer.#handOver(onLost)
  }

  #handOver(onLost: (error: unknown) => void): void {
    this.#isDecided = true
    if (this.#asker !== undefined) return tellLater(this, this.#asker)
    void super.then(undefined, async (error) => {
      // An `await` says so a turn of promises later.
      await undefined
      if (!this.#isTaken) onLost(error)
    })
  }
}

function tellLater(promise: PromiseLike<unknown>, asker: Asker): void {
  promise.then(
    (value) => asker.resolve(value),
    (error) => asker.reject(error),
  )
}
