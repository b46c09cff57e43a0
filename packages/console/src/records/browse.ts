// Reads a page of a topic's newest records, for browsing and for the live tail. The work is bounded, however fast the topic grows.

import type { Topic } from '@walrus-log/actors'
import { byTime, currentOffsets, firstOffsetLeft, type OffsetRange } from './search.js'
import { type ShownRecord, showRecord } from './shown.js'

export interface PageRequest {
  partition?: number | undefined
  /** Limits the page to records before these offsets, by partition. */
  before?: Record<string, number> | undefined
  /** Limits the page to records at or after these offsets, by partition. */
  after?: Record<string, number> | undefined
  limit: number
}

export interface RecordPage {
  /** Newest first. */
  records: ShownRecord[]
  /** By partition: the offsets at which the page begins and ends. */
  before: Record<string, number>
  after: Record<string, number>
  /** The number of offsets between the request's `after` and the start of the page. */
  older: number
}

/** The approximate read budget of a page. Its first record may exceed it. */
const PAGE_BYTES = 8 * 1024 * 1024
/** The maximum number of backward reads per page. Each read covers more offsets than the last, because a compacted topic is sparse. */
const STEPS_MAX = 12

export async function readPage(topic: Topic<unknown>, request: PageRequest, signal: AbortSignal): Promise<RecordPage> {
  const { partition, before, after, limit } = request
  const ranges = (await currentOffsets(topic, partition)).map(({ partition, from, to }) => {
    const end = before === undefined ? to : Math.max(Math.min(before[partition] ?? 0, to), from)
    return { partition, from: Math.min(Math.max(after?.[partition] ?? 0, from), end), to: end }
  })
  const filled = ranges.filter(({ from, to }) => from < to).length
  const share = { records: Math.min(limit, Math.ceil((4 * limit) / filled)), bytes: PAGE_BYTES / filled }
  const tails: Tail[] = []
  for (const range of ranges) tails.push(await readTail(topic, range, share, signal))
  // Always take from the end of a partition's list, so that the next page skips nothing even if timestamps are out of order.
  const page: RecordPage = { records: [], before: {}, after: {}, older: 0 }
  while (page.records.length < limit) {
    const newest = newestOf(tails)
    if (newest === undefined) break
    page.records.push(newest.records.pop()!)
    if (newest.records.length > 0 || newest.readFrom <= newest.from || page.records.length === limit) continue
    // This partition's next records may be newer than those of the others, so read further back or end the page.
    if (newest.bytes >= share.bytes) break
    const rest = { records: limit - page.records.length, bytes: share.bytes }
    const range = { partition: newest.partition, from: newest.from, to: newest.readFrom }
    Object.assign(newest, await readTail(topic, range, rest, signal))
  }
  for (const [index, { partition, to }] of ranges.entries()) {
    const { records, from, readFrom } = tails[index]
    page.before[partition] = records.length === 0 ? readFrom : records.at(-1)!.offset + 1
    page.after[partition] = to
    page.older += page.before[partition] - from
  }
  return page
}

/** The end of a range: all of its records at or after `readFrom`. */
interface Tail {
  partition: number
  /** The start of the range. It rises if retention or a trim overtakes the read. */
  from: number
  records: ShownRecord[]
  readFrom: number
  bytes: number
}

function newestOf(tails: readonly Tail[]): Tail | undefined {
  let newest: Tail | undefined
  for (const tail of tails) {
    const last = tail.records.at(-1)
    if (last !== undefined && (newest === undefined || byTime(last, newest.records.at(-1)!) > 0)) newest = tail
  }
  return newest
}

/** Reads backwards in steps, because the sizes of the records are not known. */
async function readTail(
  topic: Topic<unknown>,
  { partition, from, to }: OffsetRange,
  share: { records: number; bytes: number },
  signal: AbortSignal,
): Promise<Tail> {
  const tail: Tail = { partition, from, records: [], readFrom: to, bytes: 0 }
  for (let steps = 0, step = share.records; steps < STEPS_MAX; steps++) {
    if (tail.readFrom <= tail.from || tail.records.length >= share.records || tail.bytes >= share.bytes) break
    const start = Math.max(tail.readFrom - step, tail.from)
    const records: ShownRecord[] = []
    let stepBytes = 0
    const isTooMuch = (): boolean => step > 1 && (stepBytes > share.bytes || records.length > 8 * share.records)
    try {
      for await (const batch of topic.read({ partition, from: start, to: tail.readFrom, redriven: true, signal })) {
        for (const record of batch) {
          records.push(showRecord(record, topic.config.codec))
          stepBytes += records.at(-1)!.bytes
          if (isTooMuch()) break
        }
        if (isTooMuch()) break
      }
    } catch (error) {
      tail.from = Math.min(firstOffsetLeft(error, start), tail.readFrom)
      continue
    }
    if (isTooMuch()) {
      step = Math.ceil(step / 8)
      continue
    }
    tail.records = records.concat(tail.records)
    tail.readFrom = start
    tail.bytes += stepBytes
    if (records.length < step) step *= 4
  }
  return tail
}
