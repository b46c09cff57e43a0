// Starts the threads of segment writers, and forwarding threads. Each gets its data in a message, so it can start before that is known.
// Importing the package loads this file, so it imports nothing of the log.

import { usableCores } from '@walrus-log/core'
import { entryUrl } from '../../runtime/entries.js'
import { startThread, THREAD_STOPPED, threadPort } from '../../runtime/threads/start-thread.js'
import type { LogOptions } from '../host/log-options.js'
import { type LentThread, lendThread } from './spare-threads.js'

type ThreadKind = 'writer' | 'sync' | 'forwarder'

export const writerThread = (kind: 'writer' | 'sync', name: string, needsNew?: boolean): LentThread =>
  lendThread(entryUrl(kind === 'writer' ? 'segment-writer' : 'sync'), name, needsNew)

/**
 * V8 runs a thread's first major collection when its young generation grows beyond this, however little garbage the old one has. A
 * forwarding thread's objects die young, so it gains nothing from a larger one.
 */
const FORWARDER_LIMITS = { maxYoungGenerationSizeMb: 12 }

/** The thread loads the destination's module while it waits for its data. */
export const forwardingThread = (writer: number, module: string): LentThread =>
  startThread(entryUrl('forwarding'), {
    name: `walrus-forwarder-${writer}`,
    data: module,
    resourceLimits: FORWARDER_LIMITS,
  })

/**
 * The threads of a log's first segment writer, or a shared log's forwarding thread. They start before the opening thread has loaded the
 * log's code, so that the threads load in parallel. The creator must call `discard` once the log has opened or failed to open.
 */
export class EarlyThreads {
  readonly #waiting = new Map<ThreadKind, LentThread>()

  /**
   * Starts the threads that the options, which are not validated yet, call for. The sync thread starts here only if it gets a core of its
   * own. Otherwise it would delay the other two, and a small first append does not need it.
   */
  maybeStart(options: Omit<LogOptions, 'recovery'>, cores = usableCores()): void {
    try {
      const { readOnly, writers, destination, store, fileSystem, shared } = options
      if (readOnly || writers === 'inline' || destination) return
      if (shared) this.#waiting.set('forwarder', forwardingThread(0, entryUrl('shared-destination').href))
      if (shared || store || fileSystem) return
      for (const kind of cores > 2 ? (['writer', 'sync'] as const) : (['writer'] as const))
        this.#waiting.set(kind, writerThread(kind, `walrus-${kind}-0`))
    } catch {
      // Ignore the error. An invalid option or a failure to start a thread is reported later, when the log is opened.
      this.discard()
    }
  }

  get areWaiting(): boolean {
    return this.#waiting.size > 0
  }

  take(kind: ThreadKind): LentThread | undefined {
    const thread = this.#waiting.get(kind)
    this.#waiting.delete(kind)
    return thread
  }

  /** Ends the threads that were not taken. They finish loading first, because Node may abort if a thread is terminated during an import. */
  discard(): void {
    for (const thread of this.#waiting.values()) thread.postMessage(null)
    this.#waiting.clear()
  }
}

/** Called in one of these threads. Calls `run` with the next log's data. The thread ends if it gets null instead. */
export function withThreadData<Data>(run: (data: Data) => void): void {
  const port = threadPort()
  port.once('message', (data: Data | null) => (data === null ? port.postMessage(THREAD_STOPPED) : run(data)))
}
