import { isDiskFull, type WalrusError } from '@walrus-log/core'

/** How many errors `lackOfRoomIn` looks at. Causes may be cyclic, or be made by getters. */
const ERRORS_MAX = 100

/**
 * Whether a handler has failed because the log's disk or a buffer is full, however the error is wrapped. That is no fault of its job or record. The `ENOSPC` of
 * a handler's own file does not count, because that disk may be another. Never throws.
 */
export const isLackOfRoom = (thrown: unknown): boolean => lackOfRoomIn(thrown) !== undefined

/** The error within `thrown` that makes it a lack of room. */
export function lackOfRoomIn(thrown: unknown): WalrusError | undefined {
  const found = [thrown]
  try {
    for (let at = 0; at < Math.min(found.length, ERRORS_MAX); at++) {
      // `error` and `suppressed` are those of a `SuppressedError`, which `await using` throws.
      const { name, code, cause, errors, error, suppressed } = (found[at] ?? {}) as Record<string, unknown>
      // The name also identifies an error from another copy of the package.
      const isFull = code === 'DISK_FULL' || code === 'TOPIC_FULL' || (code === 'UNKNOWN_OUTCOME' && isDiskFull(cause))
      if (name === 'WalrusError' && isFull) return found[at] as WalrusError
      for (const inner of [cause, error, suppressed, ...(Array.isArray(errors) ? errors.slice(0, ERRORS_MAX) : [])])
        if (inner !== undefined) found.push(inner)
    }
  } catch {
    // A handler can throw an object whose getters throw.
  }
  return undefined
}
