// What other threads need to know of `handler-module.ts`, without loading it.

import { getEnvironmentData } from 'node:worker_threads'
import { WalrusError } from '@walrus-log/core'

/** How long a module's `onStop` is awaited. */
export const STOP_MS_MAX = 10_000

/** How long an aborted handler has to return, and then how long its thread or process has to end. */
export const GRACE_MS = 1000

/** How long a module has to load, including its `onStart`. */
export const LOAD_MS_MAX = 60_000

/** How long a load may continue once it is no longer needed, so that the module's `onStop` can run. */
export const LOAD_GRACE_MS = 10_000

/** A used thread or process that has not begun its call by then is blocked by what an earlier call has left behind. */
export const BEGIN_MS_MAX = 5000

/** How warnings name the queue or the stage that runs a module, and their code. */
export interface ModuleUser {
  subject: string
  code: string
}

/** What the actors of a job's thread and of a stage's thread have in common. */
export interface ModuleRunner {
  /** Loads the module, and calls its `onStart`. */
  load(url: string, args: unknown): Promise<Error | { hasOnStop: boolean; warning: string | undefined }>
}

/** The key of the environment data that marks a handler's thread. It also reaches another copy of the package. */
export const HANDLER_THREAD = 'walrus-handler-thread'

/** Call this before a log that this thread has opened starts threads for a handler. Each of those would open the log and do the same. */
export function refuseInHandlerThread(): void {
  if (getEnvironmentData(HANDLER_THREAD) === undefined) return
  throw new WalrusError(
    'INVALID_ARGUMENT',
    "a handler's thread has opened the log and is starting more threads; use context.walrus in the handler's module, and do not import the file that starts it",
    { field: 'thread' },
  )
}
