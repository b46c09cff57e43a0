// Passes the attempts of a stage's thread on to its parent, because each thread has diagnostics channels of its own.

import { encodeError } from '@walrus-log/core'
import { nextTurn } from '../log/client/turn.js'
import { type RecordAttempt, recordAttempts } from '../log/handlers/attempts.js'
import { outsideTrace } from '../runtime/tracing/active-context.js'
import type { ActorRef } from '../system/kernel/ref.js'
import type { SentAttempt, StageInbox } from './stage-messages.js'

const MESSAGE_ATTEMPTS_MAX = 1000
/** Further attempts are dropped, so that a blocked parent neither stops the stage nor fills its heap. */
const WAITING_MAX = 100_000

export class AttemptSender {
  readonly #inbox: ActorRef<StageInbox>
  readonly #waiting: SentAttempt[] = []
  #sending: Promise<void> | undefined

  constructor(inbox: ActorRef<StageInbox>) {
    this.#inbox = inbox
    recordAttempts.subscribe((message) => {
      const attempt = message as RecordAttempt
      if (this.#waiting.length >= WAITING_MAX) return
      this.#waiting.push(
        ('error' in attempt ? { ...attempt, error: encodeError(attempt.error) } : attempt) as SentAttempt,
      )
      this.#sending ??= outsideTrace(() => this.#send())
    })
  }

  /** Never rejects. */
  get sent(): Promise<void> | undefined {
    return this.#sending
  }

  async #send(): Promise<void> {
    await nextTurn()
    const { attempts } = this.#inbox.ask.with({ timeoutMs: Number.POSITIVE_INFINITY })
    // A parent that has ended needs none.
    while (this.#waiting.length > 0) await attempts(this.#waiting.splice(0, MESSAGE_ATTEMPTS_MAX)).catch(() => {})
    this.#sending = undefined
  }
}
