// Calls the application's `authenticate` and `authorize` hooks from the listener thread.

import type { MessagePort } from 'node:worker_threads'
import { OpenRequests } from '@walrus-log/core'
import { type FromListener, HOOK_FAILED, PERMITTED, type ToListener, UNANSWERED } from './messages.js'
import type { KafkaOperation, KafkaResource } from './options.js'

/** A cached result older than this is still used, but is refreshed in the background. */
const REFRESH_MS = 1000
const EXPIRY_MS = 10_000
/** How long to wait for a result. All clients are blocked meanwhile. On a timeout, the connection that needs the result is closed. */
const WAIT_MS_MAX = 1000
const ANSWERS_MAX = 10_000

export class RemoteHooks {
  readonly #port: MessagePort
  readonly #nowMs: () => number
  readonly #logins = new OpenRequests<string | undefined, undefined>()
  readonly #answers = new Map<string, { cell: Int32Array; askedMs: number }>()
  /** The last request that timed out. Until it completes, the application is assumed to be blocked, and other requests do not wait. */
  #overdue: Int32Array | undefined

  constructor(port: MessagePort, nowMs: () => number) {
    this.#port = port
    this.#nowMs = nowMs
    port.on('message', (message: ToListener) => {
      if (message.type !== 'authenticated') return
      if (message.hasFailed) this.#logins.reject(message.id, new Error('authenticate has thrown'))
      else this.#logins.resolve(message.id, message.principal)
    })
  }

  readonly authenticate = (user: string, password: string): Promise<string | undefined> =>
    this.#logins.ask((id) => void this.#post({ type: 'authenticate', id, user, password }))

  /** Handlers need the result synchronously, so the first check of each permission blocks this thread. Throws on a timeout. */
  readonly authorize = (principal: string, operation: KafkaOperation, resource: KafkaResource): boolean => {
    const key = JSON.stringify([principal, operation, resource.type, resource.name])
    const nowMs = this.#nowMs()
    let known = this.#answers.get(key)
    if (known === undefined || nowMs - known.askedMs > EXPIRY_MS) {
      if (this.#answers.size >= ANSWERS_MAX) this.#answers.clear()
      known = { cell: new Int32Array(new SharedArrayBuffer(4)), askedMs: Number.NEGATIVE_INFINITY }
      this.#answers.set(key, known)
    }
    const { cell } = known
    if (nowMs - known.askedMs > REFRESH_MS) {
      known.askedMs = nowMs
      this.#post({ type: 'authorize', cell, principal, operation, resource })
    }
    const isBlocked = this.#overdue !== undefined && Atomics.load(this.#overdue, 0) === UNANSWERED
    if (!isBlocked && Atomics.wait(cell, 0, UNANSWERED, WAIT_MS_MAX) === 'timed-out') this.#overdue = cell
    const answer = Atomics.load(cell, 0)
    if (answer === UNANSWERED) throw new Error("authorize has not answered, because the application's thread is busy")
    if (answer === HOOK_FAILED) throw new Error('authorize has thrown')
    return answer === PERMITTED
  }

  #post(message: FromListener): void {
    this.#port.postMessage(message)
  }
}
