import { SegmentReader, type SegmentReaderOptions } from '../../segment/segment-reader.js'
import type { FileSystem } from '../../storage/file-system.js'
import { namespaceOf, readWal, writerOf } from './wal-folder.js'
import { ticketIfReadable } from './wal-replay.js'

/**
 * Reads a partition that may be in a write-ahead log. After a write error the system may drop pages of a segment that only the WAL has
 * synced. Until a checkpoint writes them again, this takes them from the WAL, instead of reporting damage or a gap.
 */
export class WalSegmentReader extends SegmentReader {
  constructor(fs: FileSystem, directory: string, options: SegmentReaderOptions = {}) {
    super(fs, directory, {
      ...options,
      unsyncedWrites() {
        const held = ticketIfReadable(fs, directory)
        if (!held?.isCurrent) return []
        return readWal(fs, namespaceOf(directory), writerOf(held.ticket), held.ticket).writes.get(held.ticket) ?? []
      },
    })
  }
}
