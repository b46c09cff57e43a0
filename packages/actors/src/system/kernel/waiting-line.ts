import { queueMicrotask } from '../../runtime/timers.js'
import { setRelaying } from '../../runtime/transfer.js'

/** A message that was sent with `onFull: 'wait'`. It owns a copy of its arguments. */
export interface WaitingMessage {
  /** Returns false if there is still no room. */
  trySend(): boolean
  /** Called instead of a further `trySend` if that has thrown. */
  fail(error: unknown): void
}

/** The messages that wait for room in one actor's mailbox, in order. They keep the process alive. */
export class WaitingLine {
  readonly #messages = new Set<WaitingMessage>()
  readonly #keepAlive: (isNeeded: boolean) => void
  readonly #whenRoom: (wake: () => void) => void
  #isAwaitingRoom = false
  #onEmpty: (() => void)[] = []

  constructor(keepAlive: (isNeeded: boolean) => void, whenRoom: (wake: () => void) => void) {
    this.#keepAlive = keepAlive
    this.#whenRoom = whenRoom
  }

  get isEmpty(): boolean {
    return this.#messages.size === 0
  }

  add(message: WaitingMessage): void {
    if (this.isEmpty) this.#keepAlive(true)
    this.#messages.add(message)
    this.#awaitRoom()
  }

  /** Withdraws a message, unless it has been sent. */
  withdraw(message: WaitingMessage): void {
    // A smaller message behind it may fit.
    if (this.#remove(message) && !this.isEmpty) queueMicrotask(() => this.#send())
  }

  whenEmpty(then: () => void): void {
    this.#onEmpty.push(then)
  }

  #remove(message: WaitingMessage): boolean {
    if (!this.#messages.delete(message)) return false
    if (!this.isEmpty) return true
    this.#keepAlive(false)
    for (const then of this.#onEmpty.splice(0)) then()
    return true
  }

  #awaitRoom(): void {
    if (this.#isAwaitingRoom) return
    this.#isAwaitingRoom = true
    this.#whenRoom(() =>
      queueMicrotask(() => {
        this.#isAwaitingRoom = false
        this.#send()
      }),
    )
  }

  #send(): void {
    for (const message of this.#messages) {
      const before = setRelaying(true)
      try {
        if (!message.trySend()) return this.#awaitRoom()
      } catch (error) {
        message.fail(error)
      } finally {
        setRelaying(before)
      }
      this.#remove(message)
    }
  }
}
