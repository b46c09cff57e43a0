// Takes a log's directory for writing: creates it, and waits for its lock.

import { type DirectoryLock, isWalrusError, lockDirectory, systemErrorCode, WalrusError } from '@walrus-log/core'
import { performance, sleep } from '../../runtime/timers.js'

/** How often the lock is looked at while another opener has it: Node cannot wait for it without a thread of its own. */
const LOCK_LOOK_MS = 25

/** Throws `LOCKED` if the directory is still another opener's after the given time. */
export async function waitForLock(directory: string, waitMs: number): Promise<DirectoryLock> {
  const untilMs = performance.now() + waitMs
  for (;;) {
    try {
      return lockDirectory(directory)
    } catch (error) {
      const leftMs = untilMs - performance.now()
      if (leftMs <= 0 || !isWalrusError(error) || error.code !== 'LOCKED') throw error
      await sleep(Math.min(leftMs, LOCK_LOOK_MS))
    }
  }
}

/** What the system says of a path that cannot be, or that this process may not use. */
const NO_DIRECTORY: ReadonlySet<string> = new Set([
  // Of a name below /proc, where none can be created.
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
    `${directory} cannot be created or used as a directory (${systemErrorCode(cause)}); ${systemErrorCode(cause) === 'EEXIST' ? 'check whether the file of that name says that the log has moved to a cluster, or ' : ''}choose another path, or grant this process access`,
    { field: 'directory', cause },
  )
}
