// An internal topic shrinks only by writing first: a cancellation, an abort, or copies of what it still needs. So it must never take the
// last of the disk.

import { isDiskFull, WalrusError } from '@walrus-log/core'

/** Resolves to the free space on the log's disk. */
export type FreeBytes = () => Promise<number>

/** A topic that holds less than this could free nothing, because trimming removes only whole segments. */
export const KEPT_BYTES_MIN = 4 * 1024 * 1024
/** Covers what is written between two trims, and a segment that is only partly trimmed. */
const RESERVE_BYTES_MAX = 32 * 1024 * 1024

/** The free space that a topic with this much data leaves for its own work. */
export const reserveBytes = (keptBytes: number): number => Math.min(keptBytes, RESERVE_BYTES_MAX)

export function noRoomError(topic: string, remedy: string): WalrusError {
  const message = `the disk is nearly full, and ${topic} needs the rest to shrink, so nothing was changed; free some space, or ${remedy}, then call again`
  return new WalrusError('DISK_FULL', message)
}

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
