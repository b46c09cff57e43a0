import { join } from 'node:path'
import { encodeBatch, type FileSystem, NodeFileSystem, type OpenFile, PartitionLog } from '@walrus-log/core'
import { Walrus } from 'walrus-log'
import { ForwardingFile } from './forwarding-file.js'

/** A value this large fills a segment. Its zeros become holes in the file. */
const VALUE_BYTES = 63 * 1024 * 1024
export const SPARSE_SEGMENT_BYTES = 64 * 1024 * 1024
/** Only this many bytes are written at each end of a buffer. The rest is zeros. */
const EDGE_BYTES = 4096
const TOPIC = 'sparse'

/** Creates a log with `segments` sealed segments and a short tail. It takes almost no disk space, because the files are sparse. */
export async function makeSparseLog(directory: string, segments: number): Promise<void> {
  await openSparse(directory, async () => {})
  const log = PartitionLog.open({
    fs: new SparseFileSystem(),
    directory: join(directory, 'default', TOPIC, '0'),
    partition: 0,
    segmentBytes: SPARSE_SEGMENT_BYTES,
    segmentEntries: 1_000_000,
    recovery: 'strict',
    now: Date.now,
  })
  const origin = { producerId: 1, producerEpoch: 0, sequenceFirst: 0, timestampMs: Date.now() }
  const { region } = encodeBatch([{ value: new Uint8Array(VALUE_BYTES) }], origin)
  for (let segment = 0; segment < segments; segment++) log.appendBatch(region, 0)
  log.roll()
  for (let index = 0; index < 100; index++) {
    const small = encodeBatch([{ value: new Uint8Array(700).fill(index) }], {
      ...origin,
      sequenceFirst: segments + index,
    })
    log.appendBatch(small.region, 0)
  }
  log.sync()
  log.close()
}

/** Opens the log and its topic, calls `use`, and closes the log. */
export async function openSparse<Result>(directory: string, use: () => Promise<Result>): Promise<Result> {
  const walrus = await Walrus.open(directory, { durability: 'os', writerThreadsMax: 1 })
  try {
    await walrus.topic(TOPIC, { segmentBytes: SPARSE_SEGMENT_BYTES })
    return await use()
  } finally {
    await walrus.close()
  }
}

class SparseFileSystem extends NodeFileSystem implements FileSystem {
  override open(file: string, mode: 'read' | 'write' | 'create'): OpenFile {
    return new SparseFile(super.open(file, mode))
  }
}

/** Writes only the two ends of a large buffer. The engine sets a file's size before writing, so the skipped ranges read as zeros. */
class SparseFile extends ForwardingFile {
  override write(source: Uint8Array, offset: number, length: number, position: number): void {
    if (length <= 2 * EDGE_BYTES) return super.write(source, offset, length, position)
    super.write(source, offset, EDGE_BYTES, position)
    const skipped = length - EDGE_BYTES
    super.write(source, offset + skipped, EDGE_BYTES, position + skipped)
  }

  override writeMany(views: Uint8Array[], position: number): void {
    let at = position
    for (const view of views) {
      this.write(view, 0, view.length, at)
      at += view.length
    }
  }
}
