// Maps a node's errors to Kafka backend errors.

import { systemErrorCode } from '@walrus-log/core'
import { BackendError } from '@walrus-log/kafka/internal/backend.js'
import { asBackendError } from '@walrus-log/kafka/internal/failures.js'

/** Errors which mean that a majority, a leader, a replica's thread or the object store did not answer. */
const NO_ANSWER = /^(NOT_CONNECTED|NO_QUORUM|ASK_TIMEOUT|ACTOR_\w+|STORE_UNAVAILABLE|CLOSED)$/

/** `mayHaveChanged`: the failed call requested a change, which may still take effect. */
export function failureOf(error: unknown, mayHaveChanged = false): unknown {
  const code = systemErrorCode(error)
  if (!NO_ANSWER.test(code)) return asBackendError(error)
  const unavailable = code === 'STORE_UNAVAILABLE' ? 'storage' : 'unavailable'
  return new BackendError(mayHaveChanged ? 'unknown-outcome' : unavailable, (error as Error).message, { cause: error })
}
