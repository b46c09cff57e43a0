// Runs a node's work that has no caller, so that a failure is reported and does not end the task for good.

import { isError, systemErrorCode } from '@walrus-log/core'
import type { NodeEvent } from './options.js'

/** Silent nodes and a missing majority have events of their own, and a node that closes ends its tasks. */
const EXPECTED: ReadonlySet<string> = new Set(['ASK_TIMEOUT', 'NOT_CONNECTED', 'CLOSED'])

export class BackgroundTasks {
  readonly #onEvent: (event: NodeEvent) => void
  readonly #running = new Set<string>()
  /** The last failure of each task, until it succeeds. */
  readonly #failures = new Map<string, string>()

  constructor(onEvent: (event: NodeEvent) => void) {
    this.#onEvent = onEvent
  }

  /** For work that is repeated anyway: it is skipped while the last run of that name is unfinished. */
  run(task: string, work: () => unknown): void {
    if (this.#running.has(task)) return
    this.#running.add(task)
    const running = (async () => work())()
    this.watch(
      task,
      running.finally(() => this.#running.delete(task)),
    )
  }

  /** Reports a rejection, once for each cause in a row. The caller repeats the work. */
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
