// A consumer that has caught up waits after the last visible record. Offsets without a record may follow, and a trim or retention may
// remove those too. The consumer has missed nothing in that case, but OFFSET_OUT_OF_RANGE would make it skip to the end.

import {
  hiddenTails,
  isWalrusError,
  READ_CHUNK_BYTES,
  Region,
  SegmentReader,
  segmentBases,
  systemErrorCode,
  type TopicConfig,
} from '@walrus-log/core'
import type { Backend, BackendTopic, PartitionFiles, PartitionOffsets } from '../backend.js'
import type { ReadPace } from './pacing.js'
import { type BatchSource, searchBack } from './visible-end.js'

/** Cached per partition, like `knownEnds` in `visible-end.ts`. An entry stays valid after the files are removed. */
const gapStarts = new WeakMap<TopicConfig, { first: number; start: Promise<number> }[]>()

/** The lowest trimmed offset from which a consumer can skip to the partition's first offset without missing a record. */
export function trimmedGapStart(
  backend: Backend,
  topic: BackendTopic,
  index: number,
  offsets: PartitionOffsets,
  pace: ReadPace,
): Promise<number> {
  const starts = gapStarts.getOrInsert(topic.config, [])
  if (starts[index]?.first === offsets.first) return starts[index].start
  const { name } = topic.config
  const files = backend.filesOf?.(name, index)
  if (files === undefined) return Promise.resolve(offsets.first)
  const start = search(topic.config, files, offsets, pace).catch((error) => {
    delete starts[index]
    // Assume that there is no gap to skip if the files are damaged, are in an object store, or have been removed in the meantime.
    if (isWalrusError(error) || systemErrorCode(error) !== 'UNKNOWN') return offsets.first
    throw error
  })
  starts[index] = { first: offsets.first, start }
  return start
}

async function search(
  { name, bufferBytes }: TopicConfig,
  { fs, directory, emptyOffsets }: PartitionFiles,
  { first, end }: PartitionOffsets,
  pace: ReadPace,
): Promise<number> {
  const names = fs.list(directory)
  const [oldest = end, second = end] = segmentBases(names)
  const empty = emptyOffsets?.(oldest)
  // A buffer frees the hidden records after a group's cursor, and whole segments of them leave no note. It frees no record that a group has to read.
  let start = bufferBytes ? 0 : Math.min(oldest, first)
  for (const tail of hiddenTails(names)) if (tail.end === oldest) start = Math.min(start, tail.start)
  while (empty?.has(start - 1)) start--
  if (oldest > first) return start
  const reader = new SegmentReader(fs, directory)
  try {
    const files = sourceOf(reader, end)
    const found = await searchBack(name, files, oldest, first, pace)
    if (found !== undefined) return found
    // The last record was in a removed segment. A consumer waiting there missed nothing only if the oldest remaining segment has no record.
    const oldestEnd = Math.min(second, end)
    const isEmpty = oldest < oldestEnd && (await searchBack(name, files, first, oldestEnd, pace)) === undefined
    return isEmpty ? 0 : start
  } finally {
    reader.close()
  }
}

function sourceOf(reader: SegmentReader, end: number): BatchSource {
  let region = Region.allocate(READ_CHUNK_BYTES)
  return {
    async read(offset, _bytesMax, use) {
      for (let at = reader.locate(offset); ;) {
        const { bytes, bytesNeeded, next } = reader.fill(at, region, end, true)
        if (bytesNeeded !== undefined) region = Region.allocate(bytesNeeded)
        else if (next.offset > offset) return use({ region, from: 0, to: bytes, next: next.offset })
        at = next
      }
    },
  }
}
