// Runs a node's background tasks. A failure is reported, and does not prevent the next run.

import { isError, systemErrorCode } from '@walrus-log/core'
import type { NodeEvent } from './options.js'

/** These errors are not reported. Unreachable nodes and a missing majority have their own events, and `CLOSED` is normal during shutdown. */
const EXPECTED: ReadonlySet<string> = new Set(['ASK_TIMEOUT', 'NOT_CONNECTED', 'CLOSED'])

export class BackgroundTasks {
  readonly #onEvent: (event: NodeEvent) => void
  readonly #running = new Set<string>()
  /** The last failure of each task, cleared when the task succeeds. */
  readonly #failures = new Map<string, string>()

  constructor(onEvent: (event: NodeEvent) => void) {
    this.#onEvent = onEvent
  }

  /** For periodic work. The run is skipped if the previous run with that name has not finished. */
  run(task: string, work: () => unknown): void {
    if (this.#running.has(task)) return
    this.#running.add(task)
    const running = (async () => work())()
    this.watch(
      task,
      running.finally(() => this.#running.delete(task)),
    )
  }

  /** Reports a rejection, unless it repeats the previous one. Retrying is up to the caller. */
  watch(task: string, work: Promise<unknown>): void {
    work.then(
      () => this.#failures.delete(task),
      (error) => this.failed(task, error),
    )
  }

  failed(task: string, error: unknown): void {
    const message = isError(error) ? error.message : String(error)
    if (EXPECTED.has(systemErrorCode(error)) || this.#failures.get(task) === message) return
    this.#failures.set(task, message)
    this.#onEvent({ type: 'task-failed', task, message })
  }
}
