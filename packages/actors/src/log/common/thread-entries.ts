// Starts the threads of segment writers. Importing the package loads this file, so it imports nothing of the log.

import type { MessagePort } from 'node:worker_threads'
import { usableCores } from '@walrus-log/core'
import { entryUrl } from '../../runtime/entries.js'
import { type StartedThread, startThread, threadData, threadPort } from '../../runtime/threads/start-thread.js'
import type { LogOptions } from './options.js'

type ThreadKind = 'writer' | 'sync'

const entryOf = (kind: ThreadKind): URL => entryUrl(kind === 'writer' ? 'segment-writer' : 'sync')

/**
 * The threads of a log's first segment writer. They start before the opening thread has loaded the log's code, so that the threads
 * load in parallel, and then wait for their data. The creator must call `discard` once the log has opened or failed to open.
 */
export class EarlyThreads {
  readonly #waiting = new Map<ThreadKind, StartedThread>()

  /**
   * Starts the threads if the options, which are not validated yet, call for writer threads on a local directory. The sync thread starts
   * here only if it gets a core of its own. Otherwise it would delay the other two, and a small first append does not need it.
   */
  maybeStart(options: LogOptions, cores = usableCores()): void {
    try {
      const { readOnly, writers, destination, store, fileSystem, shared } = options
      if (readOnly || writers === 'inline' || destination || store || fileSystem || shared) return
      for (const kind of cores > 2 ? (['writer', 'sync'] as const) : (['writer'] as const))
        this.#waiting.set(kind, startThread(entryOf(kind), { name: `walrus-${kind}-0` }))
    } catch {
      // Ignore the error. An invalid option or a failure to start a thread is reported later, when the log is opened.
      this.discard()
    }
  }

  get areWaiting(): boolean {
    return this.#waiting.size > 0
  }

  take(kind: ThreadKind): StartedThread | undefined {
    const thread = this.#waiting.get(kind)
    this.#waiting.delete(kind)
    return thread
  }

  /** Ends the threads that were not taken. */
  discard(): void {
    for (const thread of this.#waiting.values()) void thread.terminate()
    this.#waiting.clear()
  }
}

export interface ThreadStart {
  name: string
  data: object
  transferList: MessagePort[]
}

/** Gives the data to an early thread if one is waiting, or else to a new one. */
export function startWriterThread(kind: ThreadKind, start: ThreadStart, early?: EarlyThreads): StartedThread {
  const thread = early?.take(kind)
  if (thread === undefined) return startThread(entryOf(kind), start)
  thread.postMessage(start.data, start.transferList)
  return thread
}

/** Called in a writer or sync thread. Calls `run` with the thread's data, which an early thread first has to wait for. */
export function withThreadData<Data>(run: (data: Data) => void): void {
  const data = threadData<Data | undefined>()
  if (data === undefined) threadPort().once('message', run)
  else run(data)
}
