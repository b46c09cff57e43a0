// The application side of an embedded listener: starts the listener thread, and runs the application's hooks on its behalf.

import type { Walrus, WalrusHandle } from '@walrus-log/actors'
import type { LogOwnership } from '@walrus-log/actors/internal/log/forward/protocol/sharing.js'
import { inNoContext } from '@walrus-log/actors/internal/runtime/async-context.js'
import { entryUrl } from '@walrus-log/actors/internal/runtime/entries.js'
import { type StartedThread, startThread } from '@walrus-log/actors/internal/runtime/threads/start-thread.js'
import {
  decodeError,
  FailureWarnings,
  isError,
  isPromise,
  processWarning,
  requireNetPermission,
  shown,
  threadNotStarted,
  WalrusError,
} from '@walrus-log/core'
import { DENIED, type FromListener, HOOK_FAILED, type ListenerData, PERMITTED, type ToListener } from './messages.js'
import { checkKafkaOptions, type Hooks, type KafkaEvent, type KafkaOptions, type ListenerSettings } from './options.js'
import { listenInOwner } from './shared-listener.js'

/** A port that serves a log to Kafka clients. It keeps the process alive until the listener or its log is closed. */
export interface KafkaListener {
  /** The advertised `host:port`, to give to clients as their bootstrap server. */
  readonly address: string
  /** The bound port. */
  readonly port: number
  /** Completes in-flight Produce requests, closes all connections, and releases the port. The log stays open. */
  close(): Promise<void>
  /** The same as `close`. */
  [Symbol.asyncDispose](): Promise<void>
}

export async function listenKafka(walrus: Walrus, options: KafkaOptions = {}): Promise<KafkaListener> {
  if (typeof walrus?.handle !== 'function') {
    const message = `the first argument of listenKafka must be the result of Walrus.open; got ${shown(walrus)}`
    throw new WalrusError('INVALID_ARGUMENT', message, { field: 'walrus' })
  }
  const { settings, hooks } = checkKafkaOptions(options)
  requireNetPermission("Kafka's listener", 'port')
  const handle = walrus.handle()
  const ownership = (walrus as { ownership?(user: string): LogOwnership | undefined }).ownership?.('listenKafka')
  if (ownership === undefined) return listenOn(handle, settings, hooks)
  const { close, ...address } = await listenInOwner(ownership, settings, {
    listen: (files, signal) => listenOn(files, settings, hooks, signal),
    onError: (error) => report(hooks, { type: 'error', error }),
  })
  return { address: addressOf(address), port: settings.port, close, [Symbol.asyncDispose]: close }
}

const addressOf = ({ host, port }: { host: string; port: number }): string =>
  host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`

/** `signal` terminates the listener's thread. */
async function listenOn(
  handle: WalrusHandle,
  settings: ListenerSettings,
  hooks: Hooks,
  signal?: AbortSignal,
): Promise<KafkaListener> {
  const thread = startListener({ handle, settings })
  const terminate = (): void => void thread.terminate()
  signal?.addEventListener('abort', terminate)
  void thread.ended.then(() => signal?.removeEventListener('abort', terminate))
  thread.ref()
  let listening: { host: string; port: number; bound: number } | undefined
  let failure: unknown
  const started = new Promise<undefined>((resolve) => {
    thread.onMessage((message: FromListener) => {
      if (message.type === 'listening') {
        listening = message
        resolve(undefined)
      } else if (message.type === 'not-started') failure = decodeError(message.error)
      else void inNoContext(() => serve(thread, hooks, message))
    })
  })
  const end = await Promise.race([started, thread.ended])
  if (listening === undefined) throw failure ?? threadNotStarted(end?.error)
  const ended = thread.ended.then(({ error }) => {
    if (error !== undefined && !signal?.aborted) report(hooks, { type: 'failed', error })
  })
  const close = (): Promise<void> => {
    thread.postMessage({ type: 'close' } satisfies ToListener)
    return ended
  }
  return { address: addressOf(listening), port: listening.bound, close, [Symbol.asyncDispose]: close }
}

function startListener(data: ListenerData): StartedThread {
  try {
    return startThread(entryUrl('kafka-listener'), {
      name: 'walrus-kafka',
      data,
      // Unused socket buffers are freed only by a young-generation GC. Keeping that generation small cut peak memory from 176 to 152 MiB.
      resourceLimits: { maxYoungGenerationSizeMb: 6 },
    })
  } catch (error) {
    throw threadNotStarted(error)
  }
}

/** Passes an event or a request from the listener thread to the application's hook. */
async function serve(thread: StartedThread, hooks: Hooks, message: FromListener): Promise<void> {
  if (message.type === 'refused') report(hooks, message)
  else if (message.type === 'pool-filling') processWarning(message.message, 'WALRUS_POOL')
  else if (message.type === 'error') report(hooks, { type: 'error', error: asError(decodeError(message.error)) })
  else if (message.type === 'authorize') {
    const { cell, principal, operation, resource } = message
    try {
      const verdict: unknown = hooks.authorize!(principal, operation, resource)
      if (isPromise(verdict)) {
        // Swallow any rejection of the promise, because an unhandled rejection would terminate the process.
        verdict.catch(() => {})
        throw new WalrusError('INVALID_ARGUMENT', 'authorize must return true or false, not a promise; remove async')
      }
      Atomics.store(cell, 0, verdict === true ? PERMITTED : DENIED)
    } catch (error) {
      Atomics.store(cell, 0, HOOK_FAILED)
      report(hooks, { type: 'error', error: asError(error) })
    }
    Atomics.notify(cell, 0)
  } else if (message.type === 'authenticate') {
    const answer: ToListener = { type: 'authenticated', id: message.id, principal: undefined, hasFailed: false }
    try {
      const principal = await hooks.authenticate!(message.user, message.password)
      if (typeof principal === 'string') answer.principal = principal
      else if (principal) {
        const message = `authenticate must return a string, such as the user's name; got a value of type ${typeof principal}`
        report(hooks, { type: 'error', error: new WalrusError('INVALID_ARGUMENT', message) })
      }
    } catch {
      // The hook's error is not reported, because it may contain the password.
      report(hooks, { type: 'error', error: new Error('authenticate has thrown; catch and log the error inside it') })
      answer.hasFailed = true
    }
    thread.postMessage(answer)
  }
}

function report({ onEvent }: Hooks, event: KafkaEvent): void {
  try {
    if (onEvent !== undefined) inNoContext(() => onEvent(event))
    else if (event.type !== 'refused') warn(event.type === 'failed' ? 'has stopped' : 'had an error', event.error)
  } catch (error) {
    warn('has an onEvent that threw', asError(error))
  }
}

const warnings = new FailureWarnings({ code: 'WALRUS_KAFKA' })

function warn(what: string, error: Error): void {
  warnings.warn(what, `the Kafka listener ${what}`, error)
}

const asError = (thrown: unknown): Error => (isError(thrown) ? thrown : new Error(String(thrown)))
