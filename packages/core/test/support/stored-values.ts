import { batchBaseOffset, batchLength } from '#core/format/batch.js'
import { decodeRecords } from '#core/format/record.js'
import { Region } from '#core/format/region.js'
import { viewTopic } from '#core/log/topics/view-topic.js'
import { SegmentReader } from '#core/segment/segment-reader.js'
import { NodeFileSystem } from '#core/storage/node-file-system.js'

/**
 * Returns a topic's values as text, partition by partition, as a read-only log would find them in the namespace's `directory`. It reads on
 * this thread, which is faster than starting such a log.
 */
export function storedValues(directory: string, topic: string): string[] {
  const fs = new NodeFileSystem()
  const values: string[] = []
  let region = Region.allocate(256 * 1024)
  for (const partition of viewTopic(fs, directory, topic).partitions) {
    const { offsetFirst, offset: end } = partition.readable
    if (offsetFirst === end) continue
    const reader = new SegmentReader(fs, partition.directory)
    try {
      for (let position = reader.locate(offsetFirst); position.offset < end;) {
        const { bytes, bytesNeeded, next } = reader.fill(position, region, end, true)
        if (bytesNeeded !== undefined) region = Region.allocate(bytesNeeded)
        else if (bytes === 0) throw new Error(`${partition.directory} ends at ${position.offset}, and not at ${end}`)
        for (let at = 0; at < bytes; at += batchLength(region, at)) {
          const trimmed = Math.max(offsetFirst - batchBaseOffset(region, at), 0)
          for (const { value } of decodeRecords(region, at).slice(trimmed)) values.push(Buffer.from(value!).toString())
        }
        position = next
      }
    } finally {
      reader.close()
    }
  }
  return values
}
