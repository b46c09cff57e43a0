import { unlessAborted } from '@walrus-log/core'
import { inNoContext } from '../../runtime/async-context.js'
import { after } from '../../runtime/timers.js'
import { timeoutError } from './verdict.js'

export type CallOutcome<Result> = { result: Result } | { error: unknown }

/** One call of a batch's handler in this thread, with its signal and its time limit. */
export class BatchCall<Result> {
  readonly #returned = Promise.withResolvers<void>()
  readonly #controller = new AbortController()
  readonly #givenUp = new AbortController()

  /** Resolves when the handler has returned, even after a timeout. Never rejects. */
  get returned(): Promise<void> {
    return this.#returned.promise
  }

  /** Resolves when the handler has, or at once if it times out or is given up. Never rejects. */
  async run(
    handle: (signal: AbortSignal) => Result | Promise<Result>,
    timeoutMs?: number,
  ): Promise<CallOutcome<Result>> {
    const called = inNoContext(async () => handle(this.#controller.signal)).finally(this.#returned.resolve)
    const timer = timeoutMs === undefined ? undefined : after(timeoutMs, () => this.giveUp(timeoutError(timeoutMs)))
    try {
      return { result: await unlessAborted(this.#givenUp.signal, called) }
    } catch (error) {
      return { error }
    } finally {
      timer?.cancel()
    }
  }

  /** Aborts the handler's signal. Its outcome still counts. */
  abort(reason?: unknown): void {
    inNoContext(() => this.#controller.abort(reason))
  }

  /** Fails the call with `reason`, without waiting for the handler. */
  giveUp(reason?: unknown): void {
    this.#givenUp.abort(reason)
    this.abort(reason)
  }
}
