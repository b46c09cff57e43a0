// A queue's partition in memory. It remembers its trimmed batches, for the model.

import {
  BATCH_HEADER_BYTES,
  batchRecordsEnd,
  emptyRecordParts,
  encodeBatch,
  type RawRecord,
  Region,
  readRecord,
  stampBatch,
  WalrusError,
} from '@walrus-log/core'
import { type JobHeader, QUEUE_HEADER, type QueueBatches } from '#actors/log/queue/protocol/messages.js'
import { decodeEntry, type Entry } from '#actors/log/queue/service/queue-format.js'
import type { ReadableLog } from '#actors/log/queue/service/queue-records.js'
import { REDRIVEN_HEADER } from '#actors/log/read/batch.js'
import { DUE_HEADER, JOB_HEADER } from '#actors/log/schedule/protocol.js'
import { pack } from '#actors/log/values/msgpack.js'

export interface Added extends JobHeader {
  id: string
  /** Default: the id. */
  input?: string
  isRedriven?: boolean
  /** Makes it an occurrence, whose id must be `NAME@TIME`. */
  occurs?: boolean
}

export interface Batch {
  readonly offset: number
  readonly next: number
  readonly bytes: Uint8Array
  readonly dateMs: number
  /** Empty for an entry. */
  readonly jobs: readonly Added[]
  readonly entry: Entry | undefined
  isDamaged: boolean
}

let scratch = Region.allocate(0)

/** All logs share one buffer, because allocations would be most of a story's cost. */
function scratchOf(bytes: number): Region {
  if (scratch.byteLength < bytes) scratch = Region.allocate(2 * bytes)
  return scratch
}

export class MemoryLog implements ReadableLog {
  batches: Batch[] = []
  first = 0

  end(): number {
    return this.batches.at(-1)?.next ?? 0
  }

  get kept(): Batch[] {
    return this.batches.filter(({ next }) => next > this.first)
  }

  get keptBytes(): number {
    return this.kept.reduce((sum, { bytes }) => sum + bytes.length, 0)
  }

  get entries(): Batch[] {
    return this.batches.filter(({ entry }) => entry !== undefined)
  }

  addJobs(jobs: readonly Added[], dateMs: number): Batch {
    const records = jobs.map(({ id, input = id, isRedriven, occurs, ...header }) => ({
      key: Buffer.from(id),
      value: Buffer.from(input),
      headers: Buffer.from(
        pack(
          {
            [QUEUE_HEADER]: header,
            ...(isRedriven && { [REDRIVEN_HEADER]: 1 }),
            ...(occurs && { [JOB_HEADER]: id.split('@')[0], [DUE_HEADER]: Number(id.split('@')[1]) }),
          },
          'headers',
        ),
      ),
    }))
    return this.addRecords(records, jobs, dateMs)
  }

  addRecords(records: RawRecord[], jobs: readonly Added[], dateMs: number): Batch {
    const origin = { producerId: 1, producerEpoch: 0, sequenceFirst: 0 }
    const { region, length } = encodeBatch(records, { ...origin, timestampMs: dateMs })
    return this.#push(region.view(0, length), records.length, { dateMs, jobs, entry: undefined })
  }

  addEntry(bytes: Uint8Array, dateMs: number): Batch {
    return this.#push(bytes, 1, { dateMs, jobs: [], entry: decodeEntry(partsOf(bytes).key, this.end()) })
  }

  #push(given: Uint8Array, count: number, fields: Pick<Batch, 'dateMs' | 'jobs' | 'entry'>): Batch {
    const offset = this.end()
    const region = scratchOf(given.length)
    region.put(0, given)
    stampBatch(region, 0, { baseOffset: offset, acknowledgedOffset: 0, leaseEpoch: 0, segmentId: 0 })
    this.batches.push({
      ...fields,
      offset,
      next: offset + count,
      bytes: Buffer.from(region.view(0, given.length)),
      isDamaged: false,
    })
    return this.batches.at(-1)!
  }

  /** The bytes are overwritten after `use`. */
  async read<Result>(offset: number, bytesMax: number, use: (batches: QueueBatches) => Result): Promise<Result> {
    if (offset < this.first) throw new WalrusError('OFFSET_OUT_OF_RANGE', `offset ${offset} was trimmed`)
    const { batches } = this
    const chosen: Uint8Array[] = []
    const start = this.#indexOf(offset)
    let [at, length, next] = [start, 0, offset]
    for (; at < batches.length && length < bytesMax; next = batches[at++].next) {
      if (batches[at].isDamaged) continue
      chosen.push(batches[at].bytes)
      length += batches[at].bytes.length
    }
    const region = scratchOf(length)
    let to = 0
    for (const bytes of chosen) {
      region.put(to, bytes)
      to += bytes.length
    }
    // Each read counts as a segment of its own.
    const place: QueueBatches['place'] = [batches[start]?.offset, 0]
    const isWhole = chosen.length === at - start
    const result = use({ region, from: 0, to, next, place: isWhole ? place : undefined })
    region.bytes.fill(0xee, 0, to)
    return result
  }

  /** A batch that is damaged or trimmed reads as other bytes. */
  async readRanges(ranges: readonly number[], bytes: number, use: (region: Region) => void): Promise<void> {
    const region = scratchOf(bytes)
    region.bytes.fill(0xee, 0, bytes)
    for (let index = 0, to = 0; index < ranges.length; to += ranges[index + 2], index += 3) {
      const [segment, from, length] = ranges.slice(index, index + 3)
      for (let at = this.#indexOf(segment), position = 0; at < this.batches.length && position < from + length; at++) {
        const batch = this.batches[at]
        const part = batch.bytes.subarray(Math.max(from - position, 0), from + length - position)
        if (!batch.isDamaged && batch.next > this.first) region.put(to + Math.max(position - from, 0), part)
        position += batch.bytes.length
      }
    }
    use(region)
    region.bytes.fill(0xee, 0, bytes)
  }

  /** Of the batch that contains the offset. */
  #indexOf(offset: number): number {
    let [at, end] = [0, this.batches.length]
    while (at < end) {
      const middle = (at + end) >> 1
      if (this.batches[middle].next <= offset) at = middle + 1
      else end = middle
    }
    return at
  }

  /** A log with the present batches. */
  copy(): MemoryLog {
    return Object.assign(new MemoryLog(), { first: this.first, batches: [...this.batches] })
  }
}

/** Of an entry's batch. */
export function partsOf(batch: Uint8Array): { key: Uint8Array; headers: Uint8Array } {
  const region = scratchOf(batch.length)
  const parts = emptyRecordParts()
  region.put(0, batch)
  readRecord(region, BATCH_HEADER_BYTES, batchRecordsEnd(region, 0), parts)
  return {
    key: batch.subarray(parts.keyAt, parts.keyAt + parts.keyLength),
    headers: batch.subarray(parts.headersAt, parts.headersAt + parts.headersLength),
  }
}
