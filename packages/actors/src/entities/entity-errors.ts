// The errors with which an entity refuses a message.

import { systemErrorCode, WalrusError } from '@walrus-log/core'
import { errorText } from '../log/handlers/error-text.js'
import { encodeInPool, encodeKept } from './entity-type.js'
import type { KeyEntry } from './storage/entry.js'

/** The error codes of a read that failed because the cluster is unavailable. */
const OUTAGES: ReadonlySet<unknown> = new Set(['NO_QUORUM', 'UNKNOWN_OUTCOME', 'NOT_CONNECTED'])
export const isOutage = (error: unknown): boolean => OUTAGES.has(systemErrorCode(error))

let incarnationEnded: WalrusError | undefined

/** Returns a shared instance, because capturing a stack would take longer than the rest of a passivation. */
export function incarnationEndedError(): WalrusError {
  incarnationEnded ??= new WalrusError(
    'ACTOR_STOPPED',
    'this incarnation of the entity has ended; cancel any work that it started',
  )
  return incarnationEnded
}

export function alreadyDone(method: string): WalrusError {
  return new WalrusError(
    'ALREADY_DONE',
    `'${method}' was handled and its events are stored, but its answer was lost in a failure; do not resend it with another id: ask the entity for its state`,
  )
}

export function usedIdError(method: string, id: string, usedBy: string): WalrusError {
  return new WalrusError(
    'INVALID_ARGUMENT',
    `the id ${JSON.stringify(id)} belongs to an earlier '${usedBy}' of this entity, so '${method}' was not handled; give each message its own id`,
    { field: 'id' },
  )
}

/** For a message that stored nothing, and cannot run again in its place among the entity's events. */
export function overtakenError(method: string): WalrusError {
  return new WalrusError(
    'ACTOR_FAILED',
    `'${method}' stored no event, and its answer was lost in a failure; later messages have taken effect since, so send it again if it still applies`,
  )
}

/** For an entity that may run in another process. */
export function unknownHandlerError(method: string): WalrusError {
  return new WalrusError(
    'UNKNOWN_MESSAGE',
    `the entity has no handler '${method}'; during a deploy, an older process may have the entity: deploy a new handler to every process before any sends to it`,
  )
}

export function mailboxFullError(method: string, bytesMax: number): WalrusError {
  return new WalrusError(
    'MAILBOX_FULL',
    `the entity has ${bytesMax / 2 ** 20} MiB of unanswered messages, which is the limit, so '${method}' was not handled; retry later, or send fewer at once`,
  )
}

/** Encodes an answer for storage, or returns the error. If `isKept` is set, the bytes will stay in memory, so they get their own buffer. */
export function encodedAnswer(
  method: string,
  answer: unknown,
  { keyBytes }: KeyEntry,
  isKept: boolean,
): Uint8Array | Error {
  try {
    return (isKept ? encodeKept : encodeInPool)(answer, keyBytes.length)
  } catch (cause) {
    return new WalrusError('ACTOR_FAILED', `the answer to '${method}' cannot be stored; see the cause`, {
      cause,
      field: 'answer',
    })
  }
}

/** Limits a reminder's error text, so that the errors of all reminders add at most 500 KB to an entity's state. */
const ERROR_BYTES_MAX = 500

/** The error text that is stored with a failed reminder: the handler's own error and its cause. */
export function failureText(failure: Error): string {
  const text = errorText((systemErrorCode(failure) === 'ACTOR_FAILED' && failure.cause) || failure)
  return text.slice(0, new TextEncoder().encodeInto(text, new Uint8Array(ERROR_BYTES_MAX)).read).toWellFormed()
}
