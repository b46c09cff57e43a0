/**
 * A sliding window over a list of messages to one actor, which limits how many are unanswered. Pure.
 *
 * If a message fails, it is resent with all later ones, because a failed actor may have lost them. The resend waits until nothing is in
 * flight. The actor therefore sees each message at least once, and never before all earlier ones were sent. However, later messages that
 * were in flight together with the failed one may be handled before it is resent.
 *
 * Invariants: `handled <= sent <= messages`; all messages before `handled` are answered; `inFlight` of those before `sent` are pending.
 */
export class DeliveryWindow {
  readonly #messages: number
  readonly #inFlightMax: number
  #handled = 0
  #sent = 0
  #inFlight = 0
  #isAnswered: boolean[] = []
  /** Set after a failure. Nothing is sent until `rewind`. */
  #hasFailed = false

  constructor(messages: number, inFlightMax: number) {
    this.#messages = messages
    this.#inFlightMax = inFlightMax
  }

  get inFlight(): number {
    return this.#inFlight
  }

  /** The number of leading messages that have all been answered. */
  get handled(): number {
    return this.#handled
  }

  get isDone(): boolean {
    return this.#handled === this.#messages
  }

  /** Whether a message has failed and nothing is in flight, so that `rewind` should be called. */
  get isStuck(): boolean {
    return this.#hasFailed && this.#inFlight === 0
  }

  /** Returns the index of the next message to send and counts it as sent, or -1 if none may be sent now. */
  take(): number {
    if (this.#hasFailed || this.#sent === this.#messages || this.#inFlight === this.#inFlightMax) return -1
    this.#inFlight++
    return this.#sent++
  }

  answered(index: number): void {
    this.#inFlight--
    this.#isAnswered[index] = true
    while (this.#isAnswered[this.#handled]) this.#handled++
  }

  failed(): void {
    this.#inFlight--
    this.#hasFailed = true
  }

  /** Goes back to the first unanswered message. Returns the number of messages to resend. */
  rewind(): number {
    const count = this.#sent - this.#handled
    this.#sent = this.#handled
    this.#isAnswered.length = this.#handled
    this.#hasFailed = false
    return count
  }
}
