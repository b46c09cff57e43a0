import { WalrusError } from '@walrus-log/core'
import type { QueueOperation } from '../protocol/messages.js'
import type { Call } from './queue-workers.js'

/** The limit on the unanswered requests that are not a worker's. Waits for results have a lower one, so that they leave room for the others. */
const CALLS_MAX = 110_000
const WAITS_MAX = 100_000

type OpenCall = Call & { reject(error: unknown): void }

/**
 * Owns a service's unanswered calls, wherever they wait, so that it can limit them, and reject them all when the service ends. Pure.
 *
 * Invariant: a call is in `#calls` until its first answer, and later answers do nothing.
 */
export class OpenCalls {
  readonly #topic: string
  readonly #calls = new Set<OpenCall>()

  constructor(topic: string) {
    this.#topic = topic
  }

  /** The error for a request that exceeds the limit. */
  refusalOf(request: QueueOperation): WalrusError | undefined {
    const { size } = this.#calls
    if (size < (request.op === 'result' ? WAITS_MAX : CALLS_MAX) || 'worker' in request) return undefined
    const message = `queue ${this.#topic} has ${size} unanswered calls; wait for fewer results at a time`
    return new WalrusError('MAILBOX_FULL', message)
  }

  add(
    request: QueueOperation,
    process: number,
    resolve: (answer: unknown) => void,
    reject: (error: unknown) => void,
  ): Call {
    const call: OpenCall = {
      request,
      process,
      resolve: (answer) => this.#calls.delete(call) && resolve(answer),
      reject,
    }
    this.#calls.add(call)
    return call
  }

  reject(call: Call, error: unknown): undefined {
    if (this.#calls.delete(call as OpenCall)) (call as OpenCall).reject(error)
  }

  rejectAll(error: unknown): void {
    for (const call of this.#calls) this.reject(call, error)
  }
}
