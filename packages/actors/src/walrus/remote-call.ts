// What a handler's calls have in common if it runs away from its engine, in a thread or a child process.

import { decodeThrown, type EncodedError, encodeError } from '@walrus-log/core'
import { inNoContext } from '../runtime/async-context.js'
import { inContext } from '../runtime/tracing/active-context.js'
import { contextOf } from '../runtime/tracing/open-telemetry.js'
import type { TraceHeaders } from '../runtime/tracing/trace-headers.js'

/** What a handler has thrown, in a form that can be sent. */
export type Thrown = EncodedError | string | number | boolean | null | undefined

export function sendableOf(thrown: unknown): Thrown {
  const isPlain = thrown == null || ['string', 'number', 'boolean'].includes(typeof thrown)
  return isPlain ? (thrown as Thrown) : encodeError(thrown)
}

export const thrownOf = (sent: Thrown): unknown =>
  sent !== null && typeof sent === 'object' ? decodeThrown(sent) : sent

/** Runs `call` in an async context of its own, which has only the trace. */
export const inTrace = <Result>(trace: TraceHeaders | null, call: () => Result): Result =>
  inNoContext(() => (trace === null ? call() : inContext(contextOf(trace), call)))

/** The signal of one call. It is created on first use, because that costs more than an empty call. */
export class RemoteCall {
  #controller: AbortController | undefined

  get signal(): AbortSignal {
    this.#controller ??= new AbortController()
    return this.#controller.signal
  }

  abort(reason: unknown): void {
    this.#controller ??= new AbortController()
    inNoContext(() => this.#controller!.abort(reason))
  }

  throwIfAborted(): void {
    this.#controller?.signal.throwIfAborted()
  }
}
