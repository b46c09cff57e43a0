import path from 'node:path'
import { DiskReserve, type FileSystem, RESERVE_FILE } from '@walrus-log/core'

/** Enough for the small files that a node replaces when it starts. */
const START_BYTES = 128 * 1024

/**
 * Lends `write` a part of the Raft peer's reserve, so that the node starts on a full disk. The reserve takes the space back at once, whether
 * or not `write` succeeds, because the start may yet fail, and another program would then keep it. Call this only before the peer starts.
 */
export function withRoomToStart<Result>(fs: FileSystem, directory: string, write: () => Result): Result {
  const reserve = new DiskReserve(fs, path.join(directory, 'raft', RESERVE_FILE))
  const { bytes } = reserve
  reserve.release(START_BYTES)
  try {
    return write()
  } finally {
    reserve.fill(bytes)
  }
}
