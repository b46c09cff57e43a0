import { outageError, RECORD_BYTES_MAX, WalrusError } from '@walrus-log/core'

// Errors that several parts of the log throw. The errors for rejected batches are in `lanes/outcome.ts`.

export function closedError(): WalrusError {
  return new WalrusError('CLOSED', 'the log is closed; open it again')
}

/** `what` names the rejected operation. */
export function readOnlyError(what: string): WalrusError {
  return new WalrusError(
    'READ_ONLY',
    `the log was opened with readOnly: true, so ${what} is refused; do it in the process that writes, or open without readOnly`,
  )
}

export function unknownTopicError(name: string): WalrusError {
  return new WalrusError(
    'UNKNOWN_TOPIC',
    `there is no topic ${JSON.stringify(name)}; create it, or check the list of topics`,
  )
}

/** For a topic that was deleted after the caller opened it. */
export function deletedTopicError(name: string): WalrusError {
  return new WalrusError('UNKNOWN_TOPIC', `the topic ${JSON.stringify(name)} was deleted; create it again`)
}

export function batchTooLargeError(bytes: number, bytesMax: number): WalrusError {
  return new WalrusError(
    'RECORD_TOO_LARGE',
    `a batch of ${bytes} bytes is over the limit of ${bytesMax}; append fewer records at once`,
  )
}

export function recordTooLargeError(bytes: number): WalrusError {
  return new WalrusError(
    'RECORD_TOO_LARGE',
    `a record of ${bytes} bytes is over the limit of ${RECORD_BYTES_MAX}; split it, or store it elsewhere and append a reference`,
  )
}

/** For a call on a shared log that has timed out. `pid` is that of the owner, or 0 if there is none. */
export function ownerTimeoutError(what: string, pid: number, isInDoubt: boolean, remedy: string): WalrusError {
  const reason =
    pid === 0
      ? "this process could neither reach an owner nor open the shared log's files; find the cause in the log's events"
      : `process ${pid}, which owns the shared log's files, does not answer or cannot write; check the log's events, and resume or end that process`
  return outageError(what, `${reason}, then ${remedy}`, isInDoubt)
}

export function refusedInDoubt(what: string, cause: unknown): WalrusError {
  const message = `${what} may or may not have succeeded, because an attempt got no answer, and the next was refused: ${(cause as Error).message}`
  return new WalrusError('UNKNOWN_OUTCOME', message, { cause })
}

export function storeFencedError(): WalrusError {
  return new WalrusError(
    'STORE_FENCED',
    'another host has taken the log over in its object store, so this host can no longer write; close the log, and open it again only to take it back',
  )
}

/** `where` is `topic/partition`. Omit `slowestGroup` if the groups are not known. */
export function topicFullError(where: string, slowestGroup?: string | null): WalrusError {
  const cause =
    slowestGroup === null
      ? 'the topic has no group, so nothing is freed; start a consumer'
      : slowestGroup === undefined
        ? 'its groups have not read it; let the slowest one catch up'
        : `its slowest group is ${JSON.stringify(slowestGroup)}; let that group catch up, delete it if it is abandoned`
  return new WalrusError(
    'TOPIC_FULL',
    `${where} has reached its share of bufferBytes, and ${cause}, or raise bufferBytes`,
  )
}
