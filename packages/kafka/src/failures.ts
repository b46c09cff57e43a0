// Converts the log's errors to `BackendError`, and `BackendError` to Kafka error codes.

import { isWalrusError, systemErrorCode, type WalrusErrorCode } from '@walrus-log/core'
import { BackendError, type BackendFailure } from './backend.js'
import { ErrorCode } from './wire/index.js'

const ERROR_CODES: Record<BackendFailure, ErrorCode> = {
  'unknown-topic': ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
  'topic-exists': ErrorCode.TOPIC_ALREADY_EXISTS,
  'invalid-name': ErrorCode.INVALID_TOPIC_EXCEPTION,
  invalid: ErrorCode.INVALID_REQUEST,
  // Kafka answers a write to one of its internal topics with this code.
  'owned-topic': ErrorCode.INVALID_TOPIC_EXCEPTION,
  'not-leader': ErrorCode.NOT_LEADER_OR_FOLLOWER,
  'out-of-range': ErrorCode.OFFSET_OUT_OF_RANGE,
  'too-large': ErrorCode.MESSAGE_TOO_LARGE,
  // Every client retries this code, and takes it to mean that nothing was stored.
  full: ErrorCode.NOT_ENOUGH_REPLICAS,
  fenced: ErrorCode.INVALID_PRODUCER_EPOCH,
  'out-of-sequence': ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER,
  'unknown-producer': ErrorCode.UNKNOWN_PRODUCER_ID,
  duplicate: ErrorCode.DUPLICATE_SEQUENCE_NUMBER,
  storage: ErrorCode.KAFKA_STORAGE_ERROR,
  unavailable: ErrorCode.LEADER_NOT_AVAILABLE,
  'unknown-outcome': ErrorCode.REQUEST_TIMED_OUT,
}

/** The default code for the failure; some APIs use a more specific one. Other errors are bugs, and are rethrown. */
export function errorCodeOf(error: unknown): ErrorCode {
  if (error instanceof BackendError) return ERROR_CODES[error.failure]
  throw error
}

const FAILURES: Partial<Record<WalrusErrorCode, BackendFailure>> = {
  UNKNOWN_TOPIC: 'unknown-topic',
  INVALID_ARGUMENT: 'invalid',
  TOPIC_MISMATCH: 'invalid',
  OFFSET_OUT_OF_RANGE: 'out-of-range',
  RECORD_TOO_LARGE: 'too-large',
  PRODUCER_FENCED: 'fenced',
  OUT_OF_SEQUENCE: 'out-of-sequence',
  DISK_FULL: 'storage',
  SEGMENT_CORRUPT: 'storage',
  SEGMENT_POISONED: 'storage',
  FORMAT_VERSION: 'storage',
  MAILBOX_FULL: 'unavailable',
  RESOURCE_EXHAUSTED: 'unavailable',
  NO_QUORUM: 'unavailable',
  NOT_CONNECTED: 'unavailable',
  // These errors can occur after the call has taken effect.
  CLOSED: 'unknown-outcome',
  WRITER_FAILED: 'unknown-outcome',
  STORE_UNAVAILABLE: 'unknown-outcome',
  STORE_FENCED: 'unknown-outcome',
  UNKNOWN_OUTCOME: 'unknown-outcome',
}

/** Converts a log or system error to a `BackendError`. Returns other errors unchanged. */
export function asBackendError(error: unknown): unknown {
  if (!isWalrusError(error)) {
    const code = systemErrorCode(error)
    return /^E[A-Z]+$/.test(code) ? new BackendError('storage', `the disk failed (${code})`, { cause: error }) : error
  }
  const failure = FAILURES[error.code]
  if (failure === undefined) return error
  // Replace the message of a storage error, because it contains file paths that clients must not see.
  const message = failure === 'storage' ? `${error.code}: see the server's events` : error.message
  return new BackendError(failure, message, { field: error.field, cause: error })
}

/** The error for deleting a topic that holds application state. Kafka tools delete by pattern, and could hit such a topic by accident. */
export const undeletable = (topic: string): BackendError =>
  new BackendError(
    'owned-topic',
    `topic ${topic} holds the state of a queue, a journaled actor or entities; to destroy that, use 'walrus topic delete ${topic}'`,
  )
