import { type DirectoryLock, isWalrusError, lockDirectory, systemErrorCode, WalrusError } from '@walrus-log/core'
import { performance, sleep } from '../../runtime/timers.js'

/** How often the lock is polled. Node cannot block on it without a separate thread. */
const LOCK_POLL_MS = 25

/** Throws `LOCKED` if the directory is still locked after `waitMs`. */
export async function waitForLock(directory: string, waitMs: number, lock = lockDirectory): Promise<DirectoryLock> {
  const untilMs = performance.now() + waitMs
  for (;;) {
    try {
      return lock(directory)
    } catch (error) {
      const leftMs = untilMs - performance.now()
      if (leftMs <= 0 || !isWalrusError(error) || error.code !== 'LOCKED') throw error
      await sleep(Math.min(leftMs, LOCK_POLL_MS))
    }
  }
}

/** The system errors for a path that is invalid or inaccessible. */
const NO_DIRECTORY: ReadonlySet<string> = new Set([
  // Reported for a path below /proc, where directories cannot be created.
  'ENOENT',
  'ENOTDIR',
  'EEXIST',
  'EACCES',
  'EPERM',
  'EROFS',
  'ENAMETOOLONG',
  'ELOOP',
])

/** The error to report for a directory that could not be created. */
export function directoryError(directory: string, cause: Error): Error {
  if (!NO_DIRECTORY.has(systemErrorCode(cause))) return cause
  return new WalrusError(
    'INVALID_ARGUMENT',
    `${directory} cannot be created or used as a directory (${systemErrorCode(cause)}); ${systemErrorCode(cause) === 'EEXIST' ? 'check whether the file at that path says that the log has moved to a cluster, or ' : ''}choose another path, or grant this process access`,
    { field: 'directory', cause },
  )
}
