import { partitionOfKey } from '@walrus-log/actors'
import { RECORD_BYTES_MAX } from '@walrus-log/core'
import { feed, type OpenInput } from '../feed/feeder.js'
import { CHUNK_BYTES, type FileCut, type Sink } from '../feed/sink.js'
import { parseChunk } from '../parse/parse-chunk.js'
import type { ParsedRecord } from '../parse/parsed-record.js'
import { ChunkRejects } from '../parse/rejects.js'
import { isLastRowRejected } from '../parse/stray-rows.js'

const IDLE: Omit<Sink, 'allocate' | 'submit'> = { isStopped: false, isStarved: false, changed: async () => {} }

export interface RecordCounts {
  /** The number of records in each stream. */
  records: number[]
  /** The number of cuts in the file, including refused ones. */
  cuts: number
}

/**
 * A record with a key goes to the stream of the key's partition. Exported records without a key are grouped by their original partition,
 * which preserves their order. All other records go to their chunk's stream.
 */
export function streamOf({ key, exported }: ParsedRecord, streamOfChunk: number, partitions: number): number {
  if (key !== undefined) return partitionOfKey(typeof key === 'string' ? Buffer.from(key) : key, partitions)
  return exported === undefined ? streamOfChunk : exported.partition % partitions
}

/** Counts how many of a file's records belong to each stream, without sending any. */
export async function countRecords(
  input: OpenInput,
  { streams, streamFirst }: { streams: number; streamFirst: number },
  { key, partitions }: { key: string | undefined; partitions: number },
): Promise<RecordCounts> {
  const counted: RecordCounts = { records: Array<number>(streams).fill(0), cuts: 0 }
  // The cutter copies a chunk's unfinished line into the next buffer before it submits the chunk, so one buffer would not do.
  const allocate = () => new Uint8Array(CHUNK_BYTES)
  const submit = async ({ cut, strays, rowsStart, table, format, codec }: FileCut): Promise<void> => {
    const stream = (streamFirst + counted.cuts++) % streams
    if (cut.kind === 'refusal') return
    const { bytes, length, spans } = cut
    const parsed = parseChunk(
      { format, bytes, length, spans, strays, rowsStart, table, codec, keyField: key },
      new ChunkRejects(),
    )
    for (const record of parsed) {
      if ((record.value?.length ?? 0) + Buffer.byteLength(record.key ?? '') > RECORD_BYTES_MAX) continue
      counted.records[streamOf(record, stream, partitions)]++
    }
  }
  await feed([input], { ...IDLE, allocate, submit }, undefined)
  return counted
}

/** Whether the last row of a table is rejected, for example because it was cut. */
export async function endsWithStray(input: OpenInput): Promise<boolean> {
  let isStray = false
  const submit = async ({ cut, strays, table }: FileCut): Promise<void> => {
    if (cut.kind === 'refusal' || cut.spans === undefined) isStray = false
    else isStray = isLastRowRejected(Buffer.from(cut.bytes.subarray(0, cut.length)), cut.spans, strays, table!)
  }
  await feed([input], { ...IDLE, allocate: () => new Uint8Array(CHUNK_BYTES), submit }, undefined)
  return isStray
}

/** Whether a row of a table follows a stray one. If not, keeping the strays only adds records after those that were counted. */
export async function hasRowAfterStray(input: OpenInput): Promise<boolean> {
  let [hasStray, hasRow] = [false, false]
  const submit = async ({ cut, strays }: FileCut): Promise<void> => {
    if (cut.kind === 'refusal') return
    for (let at = 0; at < cut.spans!.length; at += 2) {
      if (strays?.has(cut.spans![at])) hasStray = true
      else hasRow ||= hasStray
    }
  }
  await feed([input], { ...IDLE, allocate: () => new Uint8Array(CHUNK_BYTES), submit }, undefined)
  return hasRow
}
