// A worker's warnings do not reach the main thread's listeners, and are lost if the worker exits first. The system's threads therefore
// relay them to their parent.

import { processWarning } from '@walrus-log/core'
import { type StartedThread, threadPort } from './start-thread.js'

export interface Warning {
  readonly words: string
  readonly code: string
}

type WarningMessage =
  { kind: 'walrus-warning'; warning: Warning } | { kind: 'walrus-warning-at-failure'; warning?: Warning | undefined }

let isRelayed = false

/** Errors that a warning has already reported. An actor that fails with one of them causes no second warning. */
export const reportedErrors = new WeakSet<object>()

/** Call this in a thread started by a `ThreadHost`. */
export function relayWarnings(): void {
  isRelayed = true
}

export function emitWarning(warning: Warning): void {
  if (isRelayed) post({ kind: 'walrus-warning', warning })
  else processWarning(warning.words, warning.code)
}

/** Whether to warn of a failure that has happened so often in a row: at the 1st, 2nd, 4th, and so on. */
export const isWorthWarning = (failures: number): boolean => (failures & (failures - 1)) === 0

/** Sets a warning that is emitted together with the error if this thread fails. Pass undefined to clear it. */
export function warnAtFailure(warning: Warning | undefined): void {
  if (isRelayed) post({ kind: 'walrus-warning-at-failure', warning })
}

function post(message: WarningMessage): void {
  threadPort().postMessage(message)
}

/** Receives a worker's warnings in its parent. Call the returned function when the worker ends. */
export function receiveWarnings(thread: StartedThread): (end: { reason: string; error?: Error | undefined }) => void {
  let atFailure: Warning | undefined
  thread.onMessage((message: WarningMessage) => {
    if (message.kind === 'walrus-warning') emitWarning(message.warning)
    else atFailure = message.warning
  })
  return ({ error }) => {
    if (atFailure !== undefined && error !== undefined)
      emitWarning({ ...atFailure, words: `${atFailure.words}: ${String(error)}` })
  }
}
