import { WalrusError } from '@walrus-log/core'
import type { Cell } from './cell.js'
import { type Envelope, STOP, TIMER } from './envelope.js'
import { stoppedError } from './errors.js'
import type { ActorEvent, DeadLetterReason } from './events.js'
import type { KernelParts } from './parts.js'

/** Events of dead letters come no faster than this. */
export const DEAD_LETTER_EVENT_MS = 1_000

/** Why no actor will handle a message that is for this one; undefined: its mailbox takes the message. */
export function deadLetterReason(cell: Cell | null | undefined): DeadLetterReason | undefined {
  if (cell === null || cell === undefined) return 'no-actor'
  return cell.isClosed ? 'stopped' : undefined
}

/**
 * The messages that no actor has handled: tells the asker, counts by reason, and has an event made at once, but at
 * most once a second. Only the kernel's own thread calls it.
 *
 * Where a message turns out to be one: `no-actor` and `stopped` as it arrives (`deadLetterReason`), `stopped` also as an
 * actor ends with a full mailbox, `unknown-message` as its turn comes, `no-routee` in a router, and `thread-ended` in the
 * transport.
 *
 * Invariant: `total` is the sum of `counts`.
 */
export class DeadLetters {
  readonly counts: Record<DeadLetterReason, number> = {
    'no-actor': 0,
    stopped: 0,
    'unknown-message': 0,
    'thread-ended': 0,
    'no-routee': 0,
  }
  total = 0
  /** Called with each count, for a counter that outlives this thread. */
  onCount: ((reason: DeadLetterReason, count: number) => void) | undefined
  readonly #kernel: KernelParts
  readonly #onEvent: (event: ActorEvent) => void
  #told = 0
  #isQuiet = false

  constructor(kernel: KernelParts, onEvent: (event: ActorEvent) => void) {
    this.#kernel = kernel
    this.#onEvent = onEvent
  }

  /** A message that no mailbox has taken. */
  refuse(reason: DeadLetterReason, envelope: Envelope, cell: Cell | undefined): void {
    this.add(reason, envelope.method, cell && (() => this.#kernel.pathOf(cell)))
    if (envelope.ask !== 0) this.#kernel.post.refuse(envelope, stoppedError(envelope.method, cell?.end?.error))
  }

  /** A message out of an actor's mailbox, which the actor will not begin with. */
  bury(reason: DeadLetterReason, envelope: Envelope, cell: Cell): void {
    if (envelope.receipt === STOP || envelope.receipt === TIMER) return
    this.#kernel.post.begin(cell, envelope)
    this.refuse(reason, envelope, cell)
  }

  /** A message that the actor has begun with, and has no handler for. */
  unknownMessage(envelope: Envelope, cell: Cell): void {
    this.add('unknown-message', envelope.method, () => this.#kernel.pathOf(cell))
    this.#kernel.post.refuse(envelope, unknownMessageError(envelope.method))
  }

  /** Counts. `pathOf` says which actor it was for; it is called only if there is a listener. */
  add(reason: DeadLetterReason, method: string, pathOf?: () => string, count = 1): void {
    if (count === 0) return
    this.counts[reason] += count
    this.total += count
    this.onCount?.(reason, count)
    if (this.#isQuiet) return
    this.#tell(reason, method, pathOf?.())
  }

  #tell(reason: DeadLetterReason, method: string, path: string | undefined): void {
    const count = this.total - this.#told
    this.#told = this.total
    this.#isQuiet = true
    this.#kernel.setAlarm(DEAD_LETTER_EVENT_MS, () => {
      this.#isQuiet = false
      if (this.total > this.#told) this.#tell(reason, method, path)
    })
    this.#onEvent({ type: 'dead-letters', count, total: this.total, reason, method, path })
  }
}

function unknownMessageError(method: string): WalrusError {
  return new WalrusError(
    'UNKNOWN_MESSAGE',
    `the actor has no handler '${method}'; handlers are own methods of the object that it returned or passed to become`,
  )
}
