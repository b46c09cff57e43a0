import { unlessAborted } from '@walrus-log/core'

/** Resolves to false if the run has lost its job, and to undefined after a failure and a pause. */
export type SendSave = (number: number, state: Uint8Array) => Promise<boolean | undefined>

/** Sends the saves of one run, one at a time. Of those that wait meanwhile, only the last is sent. */
export class JobSaver {
  /** Settles when the last save has. After a rejection, all later saves reject too. */
  last: Promise<void> = Promise.resolve()
  readonly #signal: AbortSignal
  readonly #send: SendSave
  readonly #onAnswer: (stored: Uint8Array | undefined) => void
  #next: Uint8Array | undefined
  #number = 0

  /** `onAnswer` gets the state if it is stored, and may abort the signal. */
  constructor(signal: AbortSignal, send: SendSave, onAnswer: (stored: Uint8Array | undefined) => void) {
    this.#signal = signal
    this.#send = send
    this.#onAnswer = onAnswer
  }

  save(state: Uint8Array): Promise<void> {
    if (this.#next === undefined) this.last = this.last.then(() => this.#sendNext())
    this.#next = state
    return this.last
  }

  async #sendNext(): Promise<void> {
    const [state, number, signal] = [this.#next!, ++this.#number, this.#signal]
    this.#next = undefined
    let isStored: boolean | undefined
    while (isStored === undefined) {
      signal.throwIfAborted()
      isStored = await unlessAborted(signal, this.#send(number, state))
    }
    this.#onAnswer(isStored ? state : undefined)
    signal.throwIfAborted()
  }
}
