import { queueMicrotask } from '../../runtime/timers.js'
import { setRelaying } from '../../runtime/transfer.js'

/** A message that was sent with `onFull: 'wait'`. It owns a copy of its arguments. */
export interface WaitingMessage {
  /** Returns false if there is still no room. */
  trySend(): boolean
  /** Called instead of a further `trySend` if that has thrown. */
  fail(error: unknown): void
  /** The links of the line. Both are undefined once the message has left it. */
  earlier?: WaitingMessage | null
  later?: WaitingMessage | null
}

/** The messages that wait for room in one actor's mailbox, in order. They keep the process alive. */
export class WaitingLine {
  #first: WaitingMessage | null = null
  #last: WaitingMessage | null = null
  readonly #keepAlive: (isNeeded: boolean) => void
  readonly #whenRoom: (wake: () => void) => void
  #isAwaitingRoom = false
  #isSendDue = false
  #onEmpty: (() => void)[] = []

  constructor(keepAlive: (isNeeded: boolean) => void, whenRoom: (wake: () => void) => void) {
    this.#keepAlive = keepAlive
    this.#whenRoom = whenRoom
  }

  get isEmpty(): boolean {
    return this.#first === null
  }

  add(message: WaitingMessage): void {
    message.earlier = this.#last
    message.later = null
    if (this.#last !== null) this.#last.later = message
    else {
      this.#first = message
      this.#keepAlive(true)
    }
    this.#last = message
    this.#awaitRoom()
  }

  /** Withdraws a message, unless it has been sent. */
  withdraw(message: WaitingMessage): void {
    // A smaller message behind it may fit.
    if (message === this.#first) this.#sendSoon()
    this.#remove(message)
  }

  /** Call this only while a message waits. */
  whenEmpty(): Promise<void> {
    return new Promise((resolve) => this.#onEmpty.push(resolve))
  }

  #remove(message: WaitingMessage): void {
    const { earlier, later = null } = message
    if (earlier === undefined) return
    message.earlier = message.later = undefined
    if (earlier === null) this.#first = later
    else earlier.later = later
    if (later === null) this.#last = earlier
    else later.earlier = earlier
    if (!this.isEmpty) return
    this.#keepAlive(false)
    for (const then of this.#onEmpty.splice(0)) then()
  }

  #awaitRoom(): void {
    if (this.#isAwaitingRoom) return
    this.#isAwaitingRoom = true
    this.#whenRoom(() => {
      this.#isAwaitingRoom = false
      this.#sendSoon()
    })
  }

  #sendSoon(): void {
    if (this.#isSendDue) return
    this.#isSendDue = true
    queueMicrotask(() => this.#send())
  }

  #send(): void {
    this.#isSendDue = false
    for (let message = this.#first; message !== null; message = this.#first) {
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
