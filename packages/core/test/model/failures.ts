import { isDiskFull, isWalrusError, systemErrorCode } from '#core/errors.js'

export function isSystemError(error: unknown): boolean {
  return ['EIO', 'ENOSPC'].includes(systemErrorCode(error))
}

export function isCorrupt(error: unknown): boolean {
  return isWalrusError(error) && error.code === 'SEGMENT_CORRUPT'
}

/** Whether this is a disk-full error from a call other than a sync. As in the real writer, a retry then need not rewrite acknowledged data. */
export function isForLackOfRoom(error: unknown): boolean {
  return isDiskFull(error) && (error as { syscall?: unknown }).syscall !== 'fdatasync'
}
