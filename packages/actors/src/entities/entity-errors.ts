// Why an entity refuses a message.

import { systemErrorCode, WalrusError } from '@walrus-log/core'
import { errorText } from '../log/groups/dead-letters.js'
import { encodeInPool, encodeValue } from './entity-type.js'
import type { Entry } from './storage/entry.js'

/** The codes by which a read of a cluster gives up. */
const OUTAGES: ReadonlySet<unknown> = new Set(['NO_QUORUM', 'UNKNOWN_OUTCOME', 'NOT_CONNECTED'])
export const isOutage = (error: unknown): boolean => OUTAGES.has(systemErrorCode(error))

let lifeOverError: WalrusError | undefined

/** One for all, because a stack would take longer than the rest of a passivation. */
export function lifeOver(): WalrusError {
  lifeOverError ??= new WalrusError(
    'ACTOR_STOPPED',
    'this incarnation of the entity has ended; cancel any work that it started',
  )
  return lifeOverError
}

export function alreadyDone(method: string): WalrusError {
  return new WalrusError(
    'ALREADY_DONE',
    `'${method}' was handled and its events are stored, but its answer was lost in a failure; do not resend it with another id: ask the entity for its state`,
  )
}

export function mailboxFull(method: string, bytesMax: number): WalrusError {
  return new WalrusError(
    'MAILBOX_FULL',
    `the entity has ${bytesMax / 2 ** 20} MiB of unanswered messages, which is the limit, so '${method}' was not handled; retry later, or send fewer at once`,
  )
}

/** The answer as it is stored, or why it cannot be. One that `isKept` in memory gets bytes of its own. */
export function encodedAnswer(
  method: string,
  answer: unknown,
  { keyBytes }: Entry,
  isKept: boolean,
): Uint8Array | Error {
  try {
    return (isKept ? encodeValue : encodeInPool)(answer, keyBytes.length)
  } catch (cause) {
    return new WalrusError('ACTOR_FAILED', `the answer to '${method}' cannot be stored; see the cause`, {
      cause,
      field: 'answer',
    })
  }
}

/** All errors of an entity's reminders then add at most 500 KB to its state. */
const ERROR_BYTES_MAX = 500

/** What a reminder keeps of a failure: the handler's own error, and its cause. */
export function failureText(failure: Error): string {
  const whole = errorText((systemErrorCode(failure) === 'ACTOR_FAILED' && failure.cause) || failure)
  return whole.slice(0, new TextEncoder().encodeInto(whole, new Uint8Array(ERROR_BYTES_MAX)).read).toWellFormed()
}
