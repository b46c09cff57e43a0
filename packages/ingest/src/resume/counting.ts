import { partitionOfKey } from '@walrus-log/actors'
import { RECORD_BYTES_MAX } from '@walrus-log/core'
import { feed, type OpenInput } from '../feed/feeder.js'
import { CHUNK_BYTES, type FileCut, type Sink } from '../feed/sink.js'
import { parseChunk } from '../parse/parse-chunk.js'
import type { ParsedRecord } from '../parse/parsed-record.js'
import { ChunkRejects } from '../parse/rejects.js'

const QUOTE = 0x22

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

/** Whether the last row of a table is rejected as a stray, for example because it was cut. */
export async function endsWithStray(input: OpenInput): Promise<boolean> {
  let isStray = false
  const submit = async ({ cut, strays }: FileCut): Promise<void> => {
    if (cut.kind === 'refusal' || !strays?.has(cut.spans!.at(-2)!)) isStray = false
    // After an open quote, some lines of the cut row may have been stored as rows.
    else isStray = cut.bytes.subarray(0, cut.length).filter((byte) => byte === QUOTE).length % 2 === 0
  }
  await feed([input], { ...IDLE, allocate: () => new Uint8Array(CHUNK_BYTES), submit }, undefined)
  return isStray
}
