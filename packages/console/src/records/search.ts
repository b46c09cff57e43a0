// Searches a topic on the threads of `walrus.scan`. The result always reports the offsets covered, even if the search ends early.

import type { ConsumeTo, Topic, Walrus } from '@walrus-log/actors'
import { entryUrl } from '@walrus-log/actors/internal/runtime/entries.js'
import {
  checkOptions,
  isAbortSignal,
  isDate,
  systemErrorCode,
  type Time,
  timeMsOf,
  type WalrusError,
  whenAborted,
} from '@walrus-log/core'
import type { Decode } from '../decode-types.js'
import * as z from '../schema.js'
import { Coverage, type OffsetRange } from './coverage.js'
import { decoderFor, decodeShown } from './decode.js'
import { FILTER_SHAPE, matcherOf, type RecordFilter } from './filter.js'
import type { SliceArgs, SlicePart } from './search.scan.js'
import { searchDecoded } from './search-decoded.js'
import { PREVIEW_LENGTH, type ShownRecord } from './shown.js'

export type { OffsetRange }

/** Options of `searchTopic`. */
export type SearchOptions = RecordFilter & {
  /** The partition to search. Default: all partitions. */
  partition?: number | undefined
  /** Only the records at or after this offset in each partition, or at or after this time. Default: the start. */
  from?: ConsumeTo | undefined
  /**
   * Only the records before this offset in each partition, or before this time. If a time is given, the topic is searched to its end.
   * Default: the end.
   */
  to?: ConsumeTo | undefined
  /** Stops after this many matches. The result may contain a few more. Default: 100. */
  limit?: number | undefined
  /** If true, searches to the end and returns the newest `limit` matches. Default: false. */
  newest?: boolean | undefined
  /** Values are truncated to this many characters. Default: 400. */
  lengthMax?: number | undefined
  /**
   * Decodes the values of a `'bytes'` topic for `grep`, `where` and the result. Those two filters then run in the calling thread. The
   * result counts its failures in `undecoded`. Default: values are searched as stored.
   */
  decode?: Decode | undefined
  /** Pass `covered` from an earlier result to continue that search. Default: none. */
  covered?: readonly OffsetRange[] | undefined
  /** Called with the result so far each time a thread has searched a few megabytes, and less often for over 64 partitions. */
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
  /** How many values `decode` has failed for, if any. Only their stored bytes were searched. */
  undecoded?: number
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
  .union([
    offset,
    z.custom<Time>((value) => timeMsOf(value) !== undefined).transform((time) => new Date(timeMsOf(time)!)),
  ])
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
  decode: callbackOption<Decode>(),
  covered: RANGES.default([]).describe("an earlier result's ranges"),
  onProgress: callbackOption<(result: SearchResult) => void>(),
  signal: signalOption,
})

const SCAN_MODULE = entryUrl('search-scan')
/** A report of progress lists every partition, so it waits for one slice per this many partitions. */
const PARTITIONS_PER_SLICE = 64

export async function searchTopic(
  walrus: Walrus,
  topic: string | Topic<unknown>,
  options: SearchOptions = {},
): Promise<SearchResult> {
  const checked = checkOptions(searchOptions, options)
  const opened = typeof topic === 'string' ? await walrus.topic<unknown>(topic, { create: false }) : topic
  const { grep, where = [], decode, lengthMax } = checked
  // A function cannot be sent to the threads of a scan. They can still find the records, unless a filter looks at values.
  const readsValues = grep !== undefined || where.length > 0
  const result = await search(walrus, opened, { ...checked, decode: readsValues ? decode : undefined })
  if (!readsValues) await decodeShown(decode, opened, result.records, lengthMax)
  return result
}

async function search(
  walrus: Walrus,
  opened: Topic<unknown>,
  options: z.output<typeof searchOptions>,
): Promise<SearchResult> {
  const { partition, from, to: end, limit, newest, lengthMax, covered, onProgress, signal, decode, ...filter } = options
  const decoder = decoderFor(decode, opened)
  const { codec } = opened.config
  matcherOf(filter, codec)
  const to = typeof end === 'number' ? end : undefined
  const period = { fromMs: isDate(from) ? from.getTime() : undefined, toMs: isDate(end) ? end.getTime() : undefined }
  let retained = await currentOffsets(opened, partition)
  const wanted = await rangesOf(opened, retained, from, to)
  const coverage = new Coverage(wanted)
  for (const range of covered) coverage.add(range)
  let records: ShownRecord[] = []
  let [matches, lost, undecoded, slices] = [0, 0, 0, 0]
  const inOrder = (): ShownRecord[] => records.sort(byTime).slice(newest ? -limit : 0)
  const resultOf = (end: SearchResult['end']): SearchResult => {
    const { searched, total } = coverage
    const counts = { searched, total, lost, ...(undecoded > 0 && { undecoded }) }
    return { records: inOrder(), matches, covered: coverage.ranges(), ...counts, end }
  }
  if (coverage.searched === coverage.total) return resultOf('complete')
  if (signal?.aborted) return resultOf('cancelled')
  const stop = new AbortController()
  const isEnough = (): boolean => !newest && matches >= limit
  const reduce = (_total: SlicePart | null, part: SlicePart | null): null => {
    if (stop.signal.aborted) return null
    for (const record of part!.records) records.push(record)
    if (newest && records.length > 2 * limit) records = inOrder()
    matches += part!.matches
    lost += part!.lost
    undecoded += part!.undecoded ?? 0
    coverage.add(part!.covered)
    if (isEnough()) stop.abort()
    else if (++slices % Math.ceil(wanted.length / PARTITIONS_PER_SLICE) === 0) onProgress?.(resultOf('running'))
    return null
  }
  /** Whether retention or a trim has removed wanted records since the last look. This can be true only finitely often. */
  const isOvertaken = async (): Promise<boolean> => {
    const before = retained
    retained = await currentOffsets(opened, partition).catch(() => before)
    return wanted.some(({ to }, index) => before[index].from < Math.min(retained[index].from, to))
  }
  // `AbortSignal.any` would leave an entry in the caller's signal for every search.
  const stopListening = signal && whenAborted(signal, () => stop.abort())
  try {
    for (;;) {
      const skip = coverage.share(opened.config.partitions)
      const args: SliceArgs = { filter: { ...filter, ...period }, codec, limit, keepsNewest: newest, lengthMax, skip }
      const scan = { reduce, initial: null, args, partition, from, to, signal: stop.signal }
      try {
        if (decoder === undefined) await walrus.scan<SlicePart | null>(opened, SCAN_MODULE, { ...scan, redriven: true })
        else {
          const left = wanted.map((range, index) => ({ ...range, from: Math.max(range.from, retained[index].from) }))
          for await (const part of searchDecoded(opened, left, decoder, args, stop.signal)) reduce(null, part)
        }
        break
      } catch (error) {
        if (stop.signal.aborted || !(await isOvertaken())) throw error
      }
    }
    stop.signal.throwIfAborted()
    // Mark the whole range as covered, because retention may have removed records that were counted in the total.
    for (const range of wanted) coverage.add(range)
    return resultOf('complete')
  } catch (error) {
    if (isEnough()) return resultOf(coverage.searched === coverage.total ? 'complete' : 'limit')
    return stop.signal.aborted ? resultOf('cancelled') : { ...resultOf('failed'), error: (error as Error).message }
  } finally {
    stopListening?.()
    stop.abort()
  }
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

/** If a read from `offset` has failed because retention or a trim overtook it, returns the first offset that is left. Otherwise rethrows. */
export function firstOffsetLeft(error: unknown, offset: number): number {
  const first = systemErrorCode(error) === 'OFFSET_OUT_OF_RANGE' ? (error as WalrusError).first : undefined
  if (first !== undefined && first > offset) return first
  throw error
}

async function rangesOf(
  topic: Topic<unknown>,
  retained: readonly OffsetRange[],
  from: number | Date = 0,
  to = Number.POSITIVE_INFINITY,
): Promise<OffsetRange[]> {
  const ranges: OffsetRange[] = []
  for (const whole of retained) {
    const start = Math.max(isDate(from) ? await offsetOfTime(topic, whole, from) : from, whole.from)
    ranges.push({ partition: whole.partition, from: start, to: Math.max(start, Math.min(to, whole.to)) })
  }
  return ranges
}

async function offsetOfTime(topic: Topic<unknown>, { partition, from, to }: OffsetRange, time: Date): Promise<number> {
  if (from === to) return to
  try {
    for await (const batch of topic.read({ partition, from: time, redriven: true })) return batch.baseOffset
    return to
  } catch (error) {
    return firstOffsetLeft(error, from)
  }
}
