import { pathToFileURL } from 'node:url'
import {
  checkOptions,
  decodeError,
  hasControlRecords,
  isError,
  isUrlObject,
  isWalrusError,
  usableCores,
  WalrusError,
  whenAborted,
} from '@walrus-log/core'
import * as z from '../../runtime/schema.js'
import type { LogClient } from '../client/log-client.js'
import { unlessAbortedInOutage } from '../client/outages.js'
import type { TopicPlace } from '../client/place.js'
import { abortSignal } from '../common/call-options.js'
import { closedError, deletedTopicError } from '../common/errors.js'
import { type ConsumeTo, endPosition } from '../common/read-range.js'
import { readFirstOffset, SharedPartition } from '../common/shared-partition.js'
import { partitionLosses, replacedRecordsError } from '../forward/protocol/losses.js'
import { clusterSlices, type ScanRange } from './cluster-slices.js'
import { choosePartitions, highWatermark, offsetAt } from './reader.js'
import { SCAN_THREADS_MAX, type ScanPools } from './scan-pool.js'
import type { ScanReply, ScanSlice } from './scan-task.js'

/** Options of `walrus.scan`. */
export interface ScanOptions<Part> {
  /** Combines two partial results in the caller's thread. Their number and order are unspecified. */
  reduce: (total: Part, part: Part) => Part
  /** The initial total, and the result if there are no partial results. Default: the first partial result. */
  initial?: Part | undefined
  /** Passed to every call of the map function. Must be structured-cloneable. Default: undefined. */
  args?: unknown
  /** As in `ReadOptions`: the records' bytes are views that are valid only until the next batch. Default: false. */
  reuseMemory?: boolean | undefined
  /** Scans only this partition. Default: all partitions. */
  partition?: number | undefined
  /** Starts at this offset, or at the first record at or after this time, in each partition. Default: the first record. */
  from?: ConsumeTo | undefined
  /** Stops before this offset, or before the first record at or after this time, in each partition. Default: the end. */
  to?: ConsumeTo | undefined
  /** Also scans the copies that `redrive` has appended. Default: false. */
  redriven?: boolean | undefined
  /** The number of threads that read and map. Default: one per core, and at most 4 if records come from an object store. */
  threads?: number | undefined
  /** Aborts the scan, which rejects with the signal's reason. */
  signal?: AbortSignal | undefined
}

/** The default thread limit for cold scans. A single thread does all the fetching, so more would only waste memory (about 27 MB each). */
const COLD_THREADS_DEFAULT = 4

const scanOptions = z.later(() =>
  z.optionsOf<ScanOptions<unknown>>()({
    reduce: z.callback<(total: unknown, part: unknown) => unknown>(),
    initial: z.optional(z.unknown()),
    args: z.optional(z.unknown()),
    reuseMemory: z._default(z.boolean(), false),
    partition: z.optional(z.whole(0)),
    from: z.optional(endPosition()),
    to: z.optional(endPosition()),
    redriven: z._default(z.boolean(), false),
    threads: z._default(z.whole(1, SCAN_THREADS_MAX), Math.min(usableCores(), SCAN_THREADS_MAX)),
    signal: z.optional(abortSignal()),
  }),
)

export interface ScanAccess {
  fileSystem: string | undefined
  pools: ScanPools
}

/** See `Walrus.scan`. */
export async function scanTopic<Part>(
  client: LogClient,
  topic: TopicPlace,
  { fileSystem, pools }: ScanAccess,
  module: URL | string,
  options: ScanOptions<Part>,
): Promise<Part | undefined> {
  const {
    reduce,
    initial,
    args,
    reuseMemory,
    partition,
    from = 0,
    to,
    redriven,
    threads,
    signal,
  } = checkOptions(scanOptions(), options as ScanOptions<unknown>)
  const url = moduleUrl(module)
  const places = choosePartitions(topic, partition)
  if (client.hasOtherWriters) await unlessAbortedInOutage(client, signal, client.control.refresh(topic.config.name))
  signal?.throwIfAborted()
  const ranges: ScanRange[] = []
  const losses = partitionLosses(client.memory, topic.partitions)
  /** Otherwise the result would mix records from before and after a loss. */
  const requireNoLoss = (): void => {
    for (const { place, offsetTo } of client.isForwarded ? ranges : []) {
      const [shared, known] = [new SharedPartition(client.memory, place.slot), losses[place.partition]]
      if (shared.losses !== known && shared.lostFrom(known) < offsetTo)
        throw replacedRecordsError(topic.config.name, place.partition, shared.lostFrom(known), offsetTo)
    }
  }
  for (const place of places) {
    const find = (at: ConsumeTo): Promise<number> =>
      unlessAbortedInOutage(client, signal, offsetAt(client, topic, place.partition, at, fileSystem))
    const offsetFrom = typeof from === 'number' ? from : await find(from)
    const offsetTo = to === undefined ? Number.POSITIVE_INFINITY : await find(to)
    ranges.push({
      place,
      offsetFrom: Math.max(offsetFrom, readFirstOffset(client.memory, place.slot)),
      offsetTo: Math.min(offsetTo, highWatermark(client, place)),
    })
  }
  // Nothing is awaited between this check and adding the abort listener.
  signal?.throwIfAborted()
  const pool = pools.take(url)
  const stop = new SharedArrayBuffer(4)
  const stopped = new Int32Array(stop)
  let abort = (): void => {}
  const aborted = new Promise<never>((_resolve, reject) => {
    abort = () => reject(signal?.reason)
  })
  aborted.catch(() => {})
  const removeAbortListener = signal && whenAborted(signal, abort)
  const { skip, createdMs } = places[0]
  const { name, codec } = topic.config
  const hidesControlRecords = hasControlRecords(topic.config.owner)
  let isDone = false
  let isCold = false
  const plan = async (): Promise<Iterator<ScanSlice>> => {
    const slices: ScanSlice[][] = []
    await inParallel(
      threads,
      ranges.values(),
      async ({ place: { slot, directory, partition }, offsetTo, ...range }) => {
        // Retention may have advanced while earlier partitions were being planned.
        const offsetFrom = Math.max(range.offsetFrom, readFirstOffset(client.memory, slot))
        const reply = await pool.plan({ fileSystem, partition, directory, offsetFrom, offsetTo })
        if (!reply.ok) throw decodeError(reply.error)
        slices[partition] = (reply as Extract<ScanReply, { slices: unknown }>).slices
      },
    )
    isCold = slices.flat().some((slice) => slice.isCold)
    return slices.flat().values()
  }
  const fetched = client.isInCluster ? clusterSlices(client, ranges) : undefined
  try {
    const slices = fetched ?? (await Promise.race([plan(), aborted]))
    let total = initial as Part | undefined
    const threadsMax = isCold && options.threads === undefined ? Math.min(threads, COLD_THREADS_DEFAULT) : threads
    const scanned = inParallel(threadsMax, slices, async (slice) => {
      // The scan ended while this slice was being fetched.
      if (Atomics.load(stopped, 0) !== 0) throw closedError()
      const reply = await pool
        .scan({
          ...slice,
          fileSystem,
          skip,
          createdMs,
          topic: name,
          codec,
          hidesControlRecords,
          redriven,
          module: url,
          args,
          stop,
          reuseMemory,
        })
        .catch((cause) => {
          throw isWalrusError(cause) ? cause : scanFailed(url, cause)
        })
      if (!reply.ok) {
        const error = decodeError(reply.error)
        if (reply.isUsers) throw scanFailed(url, error)
        const failure = await readFailed(client, topic, slice, error)
        requireNoLoss()
        throw failure
      }
      const { part } = reply as Extract<ScanReply, { part: unknown }>
      // The map function returns undefined if it has no result for a slice.
      if (part === undefined) return
      total = (total === undefined ? part : reduce(total, part)) as Part
    })
    await Promise.race([scanned, aborted])
    isDone = true
    requireNoLoss()
    return total
  } finally {
    Atomics.store(stopped, 0, 1)
    removeAbortListener?.()
    // Return the window without waiting, because a fetch may be stuck in an outage.
    void fetched?.return(undefined)
    // After a failure, threads may still be running the map function.
    await (isDone ? pools.give(pool) : pool.close())
  }
}

/** Runs `action` on up to `concurrency` items at once. Rejects with the first failure. */
async function inParallel<Item>(
  concurrency: number,
  items: Iterator<Item> | AsyncIterator<Item>,
  action: (item: Item) => Promise<void>,
): Promise<void> {
  const work = async (): Promise<void> => {
    for (let item = await items.next(); !item.done; item = await items.next()) await action(item.value)
  }
  await Promise.all(Array.from({ length: concurrency }, work))
}

function moduleUrl(module: URL | string): string {
  if (isUrlObject(module)) return module.href
  if (typeof module === 'string') return URL.canParse(module) ? module : pathToFileURL(module).href
  throw new WalrusError('INVALID_ARGUMENT', 'scan() takes the URL of a module whose default export maps batches', {
    field: 'module',
  })
}

function scanFailed(module: string, cause: unknown): WalrusError {
  const what = isError(cause) ? `${cause.name}: ${cause.message}` : String(cause)
  return new WalrusError(
    'SCAN_FAILED',
    `the map function of ${module} failed (${what}); see error.cause for the original error and stack`,
    { cause },
  )
}

/** Explains a failed read. Files that vanished because of a topic deletion or retention are not corruption. */
async function readFailed(client: LogClient, topic: TopicPlace, slice: ScanSlice, error: Error): Promise<Error> {
  if ((client.isReadOnly || client.isShared) && !client.isClosed) await client.control.recheck(topic.config.name)
  if (client.isClosed) return closedError()
  const place = topic.partitions[slice.partition]
  const shared = new SharedPartition(client.memory, place.slot)
  if (shared.isDeleted) return deletedTopicError(topic.config.name)
  const { firstOffset: first, durableOffset: next } = shared
  if (first <= slice.offsetFrom) return error
  return new WalrusError(
    'OFFSET_OUT_OF_RANGE',
    `offset ${slice.offsetFrom} of partition ${slice.partition} of ${topic.config.name} was removed by retention or a trim during the scan, and the first offset is ${first}; scan again`,
    { first, next, offset: slice.offsetFrom, cause: error },
  )
}
