// A worker's warnings reach no listener of the main thread, and are lost if the worker ends first. So a thread of the system can leave
// them to the thread that started it.

import { type StartedThread, threadPort } from './start-thread.js'

export interface Warning {
  readonly words: string
  readonly code: string
}

type WarningMessage =
  | { kind: 'walrus-warning'; warning: Warning }
  | { kind: 'walrus-warning-at-failure'; warning?: Warning | undefined }

let isRelayed = false

/** Errors that a warning has named already. An actor that fails with one needs no second warning. */
export const reportedErrors = new WeakSet<object>()

/** For a thread that a `ThreadHost` has started. */
export function relayWarnings(): void {
  isRelayed = true
}

export function emitWarning(warning: Warning): void {
  if (isRelayed) post({ kind: 'walrus-warning', warning })
  else process.emitWarning(warning.words, { code: warning.code })
}

/** Emitted, with the error, if this thread fails in any way. Undefined takes it back. */
export function warnAtFailure(warning: Warning | undefined): void {
  if (isRelayed) post({ kind: 'walrus-warning-at-failure', warning })
}

function post(message: WarningMessage): void {
  threadPort().postMessage(message)
}

/** In the thread that started the worker. The result is to be called with the worker's end. */
export function takeWarnings(thread: StartedThread): (end: { reason: string; error?: Error | undefined }) => void {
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
