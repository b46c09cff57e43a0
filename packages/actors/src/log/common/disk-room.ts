// An internal topic shrinks only by writing first: a cancellation, an abort, or copies of what it still needs. So it must never take the
// last of the disk.

import { WalrusError } from '@walrus-log/core'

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
