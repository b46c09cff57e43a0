// Returns a shard's answers to senders in the same process, in order. The answers to one batch are sent together, when the turn ends or
// another batch is answered.

import { queueMicrotask } from '../../runtime/timers.js'
import type { Envelope } from '../../system/kernel/envelope.js'
import { unsendableError } from '../../system/kernel/errors.js'
import type { KernelParts } from '../../system/kernel/parts.js'
import type { EntityMessage, MessageOutcomes } from './messages.js'

/** Invariant: `#outcomes` belong to `#envelope`, and no other code can modify them. */
export class LocalAnswers {
  readonly #kernel: KernelParts
  #envelope: Envelope | undefined
  #outcomes: MessageOutcomes = []

  constructor(kernel: KernelParts) {
    this.#kernel = kernel
  }

  answer(message: EntityMessage, value: unknown): void {
    const envelope = message.envelope!
    if (isPrimitive(value)) return this.#add(envelope, message.batchIndex, value)
    const { thread, outbox } = this.#kernel
    try {
      if (envelope.from === thread)
        return this.#add(envelope, message.batchIndex, outbox.copy([value], 'entity').args[0])
      // Send this answer immediately and on its own, because its value has to be copied now and the copy may fail.
      this.#send()
      outbox.answer(envelope.from, envelope.ask, [message.batchIndex, value] satisfies MessageOutcomes, 'entity')
    } catch (cause) {
      this.refuse(message, unsendableError(message.method, cause))
    }
  }

  refuse(message: EntityMessage, error: Error): void {
    this.#add(message.envelope!, ~message.batchIndex, error)
  }

  #add(envelope: Envelope, batchIndex: number, outcome: unknown): void {
    if (this.#envelope !== envelope) {
      this.#send()
      this.#envelope = envelope
      queueMicrotask(this.#send)
    }
    this.#outcomes.push(batchIndex, outcome)
  }

  readonly #send = (): void => {
    if (this.#envelope === undefined) return
    const { thread, outbox, asks } = this.#kernel
    const { from, ask } = this.#envelope
    const outcomes = this.#outcomes
    this.#envelope = undefined
    this.#outcomes = []
    if (from === thread) asks.resolve(ask, outcomes)
    else outbox.answer(from, ask, outcomes)
  }
}

function isPrimitive(value: unknown): boolean {
  const type = typeof value
  return type === 'number' || type === 'string' || type === 'boolean' || value === undefined || value === null
}
