import { SegmentReader, type SegmentReaderOptions } from '../../segment/segment-reader.js'
import type { FileSystem } from '../../storage/file-system.js'
import { namespaceOf, readWal, writerOf } from './wal-folder.js'
import { ticketIfReadable } from './wal-replay.js'

/**
 * Reads a partition that may use a write-ahead log. After a write error, the OS may drop segment pages that are durable only in the WAL.
 * Until a checkpoint rewrites them, this reader takes them from the WAL instead of reporting damage or a gap.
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
