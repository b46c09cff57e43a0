// Searches a topic on the threads of `walrus.scan`. The result always reports the offsets covered, even if the search ends early.

import type { ConsumeTo, Topic, Walrus } from '@walrus-log/actors'
import { checkOptions, isAbortSignal, isDate } from '@walrus-log/core'
import * as z from '../schema.js'
import { FILTER_SHAPE, matcherOf, type RecordFilter } from './filter.js'
import type { OffsetRange, SliceArgs, SlicePart } from './search.scan.js'
import { PREVIEW_LENGTH, type ShownRecord } from './shown.js'

export type { OffsetRange }

/** Options of `searchTopic`. */
export type SearchOptions = RecordFilter & {
  /** The partition to search. Default: all partitions. */
  partition?: number | undefined
  /** Only the records at or after this offset in each partition, or at or after this time. */
  from?: ConsumeTo | undefined
  /** Only the records before this offset in each partition, or before this time. If a time is given, the topic is searched to its end. */
  to?: ConsumeTo | undefined
  /** Stops after this many matches. The result may contain a few more. Default: 100. */
  limit?: number | undefined
  /** If true, searches to the end and returns the newest `limit` matches. Default: false. */
  newest?: boolean | undefined
  /** Values are truncated to this many characters. Default: 400. */
  lengthMax?: number | undefined
  /** Pass `covered` from an earlier result to continue that search. */
  covered?: readonly OffsetRange[] | undefined
  /** Called with the result so far each time a thread has searched a few megabytes. */
  onProgress?: ((result: SearchResult) => void) | undefined
  /** Cancels the search, which then resolves to its partial result. */
  signal?: AbortSignal | undefined
}

/** The matches of a search, and the offsets that it covered. */
export interface SearchResult {
  /** The matches, in timestamp order. */
  records: ShownRecord[]
  /** The number of matches. With `newest`, it can exceed the length of `records`. */
  matches: number
  /** The offsets that were searched, including those passed in the `covered` option. */
  covered: OffsetRange[]
  /** The number of offsets searched. */
  searched: number
  /** The total number of offsets to search. */
  total: number
  /** How many of the searched offsets have no record because it was lost to damage. */
  lost: number
  /** Why the search ended. Only `'complete'` means that there are no other matches. */
  end: 'running' | 'complete' | 'limit' | 'cancelled' | 'failed'
  /** The error's message, if `end` is `'failed'`. */
  error?: string
}

export const offset = z.int().nonnegative()
export const RANGES = z.array(z.strictObject({ partition: offset, from: offset, to: offset })).max(10_000)
export const signalOption = z.custom<AbortSignal>(isAbortSignal).optional().describe('an AbortSignal')
export const callbackOption = <Callback>() =>
  z
    .custom<Callback>((value) => typeof value === 'function')
    .optional()
    .describe('a function')

const position = z
  .union([offset, z.custom<Date>((value) => isDate(value) && !Number.isNaN(value.getTime()))])
  .optional()
  .describe('an offset or a date')

const searchOptions = z.strictObject({
  ...FILTER_SHAPE,
  partition: offset.optional(),
  from: position,
  to: position,
  limit: z.int().min(1).default(100),
  newest: z.boolean().default(false),
  lengthMax: z.int().min(2).default(PREVIEW_LENGTH),
  covered: RANGES.default([]).describe("an earlier result's ranges"),
  onProgress: callbackOption<(result: SearchResult) => void>(),
  signal: signalOption,
})

const SCAN_MODULE = new URL('./search.scan.js', import.meta.url)

export async function searchTopic(
  walrus: Walrus,
  topic: string | Topic<unknown>,
  options: SearchOptions = {},
): Promise<SearchResult> {
  const {
    partition,
    from,
    to: end,
    limit,
    newest,
    lengthMax,
    covered,
    onProgress,
    signal,
    ...filter
  } = checkOptions(searchOptions, options)
  const opened = typeof topic === 'string' ? await walrus.topic<unknown>(topic, { create: false }) : topic
  const { codec } = opened.config
  matcherOf(filter, codec)
  const to = typeof end === 'number' ? end : undefined
  const period = { fromMs: isDate(from) ? from.getTime() : undefined, toMs: isDate(end) ? end.getTime() : undefined }
  const wanted = await rangesOf(opened, partition, from, to)
  const result: SearchResult = {
    records: [],
    matches: 0,
    covered: [],
    searched: 0,
    total: sizeOf(wanted),
    lost: 0,
    end: 'running',
  }
  const cover = (ranges: readonly OffsetRange[]): void => {
    result.covered = merged([...result.covered, ...ranges])
    result.searched = sizeOf(wanted.flatMap((range) => result.covered.map((other) => overlap(range, other))))
  }
  cover(covered)
  if (result.searched === result.total) return { ...result, end: 'complete' }
  const enough = new AbortController()
  const reduce = (_total: SlicePart | null, part: SlicePart | null): null => {
    if (enough.signal.aborted || result.end !== 'running') return null
    result.records = [...result.records, ...part!.records].sort(byTime).slice(newest ? -limit : 0)
    result.matches += part!.matches
    result.lost += part!.lost
    cover([part!.covered])
    if (!newest && result.matches >= limit) enough.abort()
    else onProgress?.({ ...result })
    return null
  }
  const args: SliceArgs = {
    filter: { ...filter, ...period },
    codec,
    limit,
    keepsNewest: newest,
    lengthMax,
    skip: result.covered,
  }
  try {
    await walrus.scan<SlicePart | null>(opened, SCAN_MODULE, {
      ...{ reduce, initial: null, args, partition, from, to },
      signal: signal === undefined ? enough.signal : AbortSignal.any([signal, enough.signal]),
    })
    // Mark the whole range as covered, because retention may have removed records that were counted in the total.
    cover(wanted)
    result.end = 'complete'
  } catch (error) {
    if (enough.signal.aborted) result.end = result.searched === result.total ? 'complete' : 'limit'
    else if (signal?.aborted) result.end = 'cancelled'
    else Object.assign(result, { end: 'failed', error: (error as Error).message })
  }
  return result
}

export const byTime = (one: ShownRecord, other: ShownRecord): number =>
  one.timestamp - other.timestamp || one.partition - other.partition || one.offset - other.offset

/** The current offset range of each partition, even if another process is writing. */
export async function currentOffsets(topic: Topic<unknown>, partition?: number): Promise<OffsetRange[]> {
  // A read makes the topic catch up with the writer, and fails if the partition is unknown.
  await topic.read({ from: 'end', partition }).next()
  return topic
    .offsets()
    .filter((each) => (partition ?? each.partition) === each.partition)
    .map(({ partition, first, next }) => ({ partition, from: first, to: next }))
}

async function rangesOf(
  topic: Topic<unknown>,
  partition: number | undefined,
  from: ConsumeTo | undefined,
  to: number | undefined,
): Promise<OffsetRange[]> {
  const ranges: OffsetRange[] = []
  for (const whole of await currentOffsets(topic, partition)) {
    const find = async (at: ConsumeTo): Promise<number> => {
      if (typeof at === 'number') return at
      for await (const batch of topic.read({ partition: whole.partition, from: at })) return batch.baseOffset
      return whole.to
    }
    ranges.push(overlap(whole, { ...whole, from: await find(from ?? 0), to: to ?? whole.to }))
  }
  return ranges
}

function overlap(one: OffsetRange, other: OffsetRange): OffsetRange {
  const from = Math.max(one.from, other.from)
  const to = one.partition === other.partition ? Math.min(one.to, other.to) : from
  return { partition: one.partition, from, to: Math.max(from, to) }
}

const sizeOf = (ranges: readonly OffsetRange[]): number => ranges.reduce((sum, { from, to }) => sum + to - from, 0)

function merged(ranges: OffsetRange[]): OffsetRange[] {
  const result: OffsetRange[] = []
  for (const range of ranges.sort((one, other) => one.partition - other.partition || one.from - other.from)) {
    const last = result.at(-1)
    if (last?.partition === range.partition && range.from <= last.to) last.to = Math.max(last.to, range.to)
    else if (range.from < range.to) result.push({ ...range })
  }
  return result
}
