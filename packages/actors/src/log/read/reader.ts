import { isMainThread } from 'node:worker_threads'
import { type FileSystem, isDate, offsetInAll, WalrusError, whenAborted } from '@walrus-log/core'
import { KeepAlive } from '../../runtime/lanes/doorbell.js'
import type { SharedWaits } from '../../runtime/lanes/shared-waits.js'
import { currentPartitions } from '../client/added-partitions.js'
import type { LogClient } from '../client/log-client.js'
import { isOutage, outlast, unlessGivenUp } from '../client/outages.js'
import type { PartitionPlace, TopicPlace } from '../client/place.js'
import { closedError, deletedTopicError } from '../shared/errors.js'
import type { ConsumeTo, FilledReadOptions } from '../shared/options.js'
import { readDenial } from '../shared/shared-denials.js'
import { readFirstOffset, SharedPartition } from '../shared/shared-partition.js'
import { codecOf } from '../values/codec.js'
import type { Batch } from './batch.js'
import { giveAtHand } from './buffered-batches.js'
import { withoutControlRecords } from './control-records.js'
import type { Gap } from './gap.js'
import { PartitionReader, type ReadStart } from './partition-reader.js'
import { RescueWatch } from './rescue-watch.js'

/** How a thread reaches the files: `fs` in threads that may wait for a disk, the reader pool elsewhere. */
export interface ReadAccess {
  fs: FileSystem
  fileSystem: string | undefined
}

/** By partition: where to begin instead of `from`. */
type Starts = ReadonlyMap<number, number>

/** See `Topic.read`. */
export function readTopic<Value>(
  client: LogClient,
  topic: TopicPlace,
  access: ReadAccess,
  options: FilledReadOptions,
  starts?: Starts,
): AsyncGenerator<Batch<Value> | Gap, void, undefined> {
  const { to } = options
  const batches =
    to === undefined
      ? readStored<Value>(client, topic, access, options, starts)
      : readBefore<Value>(client, topic, access, options, to)
  return topic.config.owner === 'events' ? withoutControlRecords(batches) : batches
}

/** One partition after the other, because each has an end of its own. */
function readBefore<Value>(
  client: LogClient,
  topic: TopicPlace,
  access: ReadAccess,
  options: FilledReadOptions,
  to: ConsumeTo,
): AsyncGenerator<Batch<Value> | Gap, void, undefined> {
  choosePartitions(topic, options.partition)
  return (async function* () {
    const { signal, from } = options
    if (client.hasOtherWriters) await unlessGivenUp(client, signal, client.control.refresh(topic.config.name))
    currentPartitions(client.memory, topic)
    const places = choosePartitions(topic, options.partition)
    const nexts = highWatermarks(client, places)
    for (const [index, { partition }] of places.entries()) {
      const wanted = await unlessGivenUp(client, signal, offsetAt(client, topic, partition, to, access.fileSystem))
      const end = Math.min(wanted, nexts[index])
      const start = typeof from === 'number' ? offsetInAll(from, nexts[index], nexts) : from
      for await (const batch of readStored<Value>(client, topic, access, { ...options, partition, from: start })) {
        if (batch.baseOffset >= end) break
        yield batch.gap === undefined ? batch.before(end) : batch
      }
    }
  })()
}

/** Offset of the first acknowledged record of that time or later; where there is none, the end of what is there. */
export async function offsetOfTime(
  client: LogClient,
  topic: TopicPlace,
  { partition, timestampMs, fileSystem }: { partition: number; timestampMs: number; fileSystem: string | undefined },
): Promise<number> {
  const place = topic.partitions[partition]
  const offsetEnd = highWatermark(client, place)
  const start = { offset: readFirstOffset(client.memory, place.slot), timestampMs }
  const access = { fs: undefined, fileSystem, offsetEnd }
  const reader = new PartitionReader(client, place, codecOf(topic.config), start, access)
  try {
    while (reader.hasMore) {
      await reader.fill()
      const batch = reader.take()
      if (batch !== undefined && batch.gap === undefined) return batch.baseOffset
    }
    return offsetEnd
  } finally {
    reader.close(true)
  }
}

/** An offset stands for itself. */
export async function offsetAt(
  client: LogClient,
  topic: TopicPlace,
  partition: number,
  at: ConsumeTo,
  fileSystem: string | undefined,
): Promise<number> {
  return typeof at === 'number' ? at : offsetOfTime(client, topic, { partition, timestampMs: at.getTime(), fileSystem })
}

/**
 * The same with control records. Ends at the last record that was there at the call, or, with `follow`, when the signal or the log
 * says so. The ends are taken here, because the code of a generator only runs at the first pull.
 */
export function readStored<Value>(
  client: LogClient,
  topic: TopicPlace,
  access: ReadAccess,
  options: FilledReadOptions,
  starts?: Starts,
): AsyncGenerator<Batch<Value> | Gap, void, undefined> {
  const places = choosePartitions(topic, options.partition)
  // What another process has acknowledged by now has to be asked for, which the first pull does.
  const ends = client.hasOtherWriters ? undefined : highWatermarks(client, places)
  const atHand: AtHand<Value> = { take: () => undefined }
  return giveAtHand(readPlaces<Value>({ client, topic, access, places, ends, starts, atHand }, options), () =>
    atHand.take(),
  )
}

interface ReadCall<Value> {
  client: LogClient
  topic: TopicPlace
  access: ReadAccess
  places: PartitionPlace[]
  /** By place: its high watermark at the call. */
  ends: number[] | undefined
  starts: Starts | undefined
  atHand: AtHand<Value>
}

/** The generator's, for `giveAtHand`. */
interface AtHand<Value> {
  /** The next batch if it is in memory, and may still be read. */
  take: () => Batch<Value> | Gap | undefined
}

async function* readPlaces<Value>(
  { client, topic, access, places: known, ends, starts, atHand }: ReadCall<Value>,
  options: FilledReadOptions,
): AsyncGenerator<Batch<Value> | Gap, void, undefined> {
  const { signal, follow } = options
  const { control } = client
  const { name } = topic.config
  // All partitions of a topic that is being deleted are marked at once.
  const shared = new SharedPartition(client.memory, known[0].slot)
  const isReadable = (): boolean => signal?.aborted !== true && !client.isClosed && !shared.isDeleted
  const requireReadable = (): void => {
    if (isReadable()) return
    signal?.throwIfAborted()
    throw client.isClosed ? closedError() : deletedTopicError(name)
  }
  const ask = <Result>(call: () => Promise<Result>): Promise<Result> => {
    const attempt = (): Promise<Result> => {
      requireReadable()
      return call()
    }
    return unlessGivenUp(
      client,
      signal,
      outlast(client, () => follow, attempt),
    )
  }
  // After a rescue, a partition ends before the high watermark that this process has seen.
  const told = client.isForwarded ? await ask(() => control.ends!(name)) : undefined
  if (told === undefined && client.hasOtherWriters) await ask(() => control.refresh(name))
  const fs = isMainThread || options.readAhead === true ? undefined : access.fs
  const isOfAll = options.partition === undefined
  const places = isOfAll && ends === undefined ? currentPartitions(client.memory, topic) : known
  const nexts = ends ?? places.map((place) => told?.[place.partition] ?? highWatermark(client, place))
  // Positions are checked by their own reader, and journals and entities check their own offsets.
  const isWatched = follow && client.isForwarded && starts === undefined && !topic.config.owner
  const rescues = isWatched ? new RescueWatch(client, topic) : undefined
  if (rescues !== undefined) await ask(() => rescues.start())
  const readerOf = (place: PartitionPlace, start: ReadStart, offsetEnd: number): PartitionReader<Value> => {
    const codec = codecOf(topic.config)
    const { fileSystem } = access
    return new PartitionReader<Value>(client, place, codec, start, { fs, fileSystem, offsetEnd, signal })
  }
  const readers = places.map((place, index) => {
    const own = starts?.get(place.partition)
    const start = startOf(client, name, place, own ?? options.from, nexts[index], own === undefined ? nexts : [])
    return readerOf(place, start, follow ? Infinity : nexts[index])
  })
  requireReadable()
  /** Whose batch the caller has, which stays valid until it pulls the next: for good, where it leaves instead. */
  let inHand: PartitionReader<Value> | undefined
  atHand.take = () => (isReadable() ? inHand?.take() : undefined)
  let wait = follow ? new WatermarkWait(client, places, signal) : undefined
  try {
    for (;;) {
      // What moves after this look is seen by the wait below, which compares with it.
      wait?.look()
      // A deletion signals once, and may have done so just before the look.
      requireReadable()
      if (wait !== undefined && isOfAll && currentPartitions(client.memory, topic).length > readers.length) {
        // All records of an added partition are new, wherever the read began.
        for (const place of topic.partitions.slice(readers.length))
          readers.push(readerOf(place, { offset: readFirstOffset(client.memory, place.slot) }, Infinity))
        wait.close()
        wait = new WatermarkWait(client, topic.partitions, signal)
        continue
      }
      let gave = false
      for (const reader of readers) {
        if (!reader.hasMore) continue
        let batch = reader.take()
        if (batch === undefined) {
          const { offsetNext, leaseEpoch } = reader
          try {
            const filling = reader.fill()
            if (filling !== undefined) await unlessGivenUp(client, signal, filling)
          } catch (error) {
            signal?.throwIfAborted()
            const isAway = isOutage(client, error)
            if (client.hasOtherWriters && !isAway) {
              await ask(() => control.recheck(name))
              reader.requireThere()
            }
            // Files that are gone with their topic, or with the log's threads, are no damage.
            requireReadable()
            if (isAway ? !follow : !reader.passForgotten()) throw error
          }
          // A window may hold nothing but what lies before the start: there is more behind it.
          gave = true
          batch = reader.take()
          if (rescues !== undefined && reader.leaseEpoch !== leaseEpoch)
            await ask(() => rescues.check(reader.place.partition, offsetNext, leaseEpoch))
        }
        for (; batch !== undefined; batch = reader.take()) {
          gave = true
          inHand = reader
          yield batch
          inHand = undefined
          requireReadable()
        }
      }
      if (gave) continue
      if (wait === undefined) return
      // With many partitions, most prefetches would wait in vain.
      if (readers.length === 1) readers[0].prefetch()
      await wait.wait()
      requireReadable()
      if (client.isReadOnly) for (const reader of readers) reader.requireThere()
    }
  } finally {
    wait?.close()
    for (const reader of readers) reader.close(inHand === undefined)
  }
}

export function choosePartitions(topic: TopicPlace, partition: number | undefined): PartitionPlace[] {
  if (partition === undefined) return topic.partitions
  const place = topic.partitions[partition]
  if (place !== undefined) return [place]
  throw new WalrusError(
    'INVALID_ARGUMENT',
    `topic ${topic.config.name} has partitions 0 to ${topic.partitions.length - 1}, but ${partition} was asked for; use one of these`,
    { field: 'partition' },
  )
}

export function highWatermark(client: LogClient, place: PartitionPlace): number {
  return new SharedPartition(client.memory, place.slot).durableOffset
}

/** Of each of the partitions. */
export function highWatermarks(client: LogClient, places: readonly PartitionPlace[]): number[] {
  return places.map((place) => highWatermark(client, place))
}

/** `next`: where the partition ended at the call, and `nexts` where each did that is read. */
function startOf(
  client: LogClient,
  topic: string,
  place: PartitionPlace,
  from: FilledReadOptions['from'],
  next: number,
  nexts: readonly number[],
): ReadStart {
  const first = readFirstOffset(client.memory, place.slot)
  if (from === 'start') return { offset: first }
  if (from === 'end') return { offset: next }
  if (isDate(from)) return { timestampMs: from.getTime(), offset: first }
  // With gaps shown, what lies before the first offset is one.
  const offset = offsetInAll(from, next, nexts)
  if ((offset >= first || place.skip) && offset <= next) return { offset }
  throw new WalrusError(
    'OFFSET_OUT_OF_RANGE',
    `partition ${place.partition} of ${topic} has offsets ${first} to ${next - 1}, but ${from} was asked for; read from ${from < first ? first : next}`,
    { topic, partition: place.partition, first, next, offset: from },
  )
}

/** Waits until the high watermark of one of some partitions moves, or `wake` is called. */
export class WatermarkWait {
  readonly #client: LogClient
  readonly #places: readonly PartitionPlace[]
  readonly #waits: SharedWaits
  readonly #partitions: readonly SharedPartition[]
  /** What each partition's signal said at the last look. */
  readonly #seen: number[]
  /** In a cluster: each partition's count of denials at the last look. */
  readonly #denials: number[]
  readonly #keepAlive = new KeepAlive()
  readonly #signal: AbortSignal | undefined
  readonly #letGo: (() => void) | undefined
  /** Ends the current wait. */
  #wake: () => void = () => {}
  /** One function for all waits. */
  readonly #onSignal = (): void => this.#wake()

  constructor(client: LogClient, places: PartitionPlace[], signal: AbortSignal | undefined) {
    this.#client = client
    this.#places = places
    this.#waits = client.waits
    this.#partitions = places.map(({ slot }) => new SharedPartition(client.memory, slot))
    this.#seen = places.map(() => 0)
    this.#denials = client.isForwarded ? this.#partitions.map(({ denials }) => denials) : []
    for (const partition of this.#partitions) partition.addWaiter()
    if (client.isForwarded) for (const place of places) client.follow(place)
    this.#signal = signal
    this.#letGo = signal && whenAborted(signal, this.#onSignal)
  }

  look(): void {
    for (let index = 0; index < this.#partitions.length; index++) {
      this.#seen[index] = this.#partitions[index].signals
    }
    for (let index = 0; index < this.#denials.length; index++) {
      const { denials } = this.#partitions[index]
      // A denial has ended the following of the partition, and may be outdated by now.
      if (denials !== this.#denials[index]) this.#client.follow(this.#places[index])
      this.#denials[index] = denials
    }
  }

  /** Resolves when a signal has moved since `look`, or the abort signal came. Rejects if a cluster has denied access since `look`. */
  async wait(): Promise<void> {
    this.#keepAlive.hold()
    try {
      await new Promise<void>((resolve) => {
        this.#wake = resolve
        if (this.#signal?.aborted) resolve()
        for (const [index, { signalAt }] of this.#partitions.entries())
          this.#waits.add(signalAt, this.#seen[index], this.#onSignal)
      })
    } finally {
      for (const { signalAt } of this.#partitions) this.#waits.drop(signalAt, this.#onSignal)
      this.#keepAlive.release()
    }
    for (let index = 0; index < this.#denials.length; index++) {
      const partition = this.#partitions[index]
      if (partition.denials !== this.#denials[index]) throw readDenial(this.#client.memory.arena, partition.denial)
    }
  }

  /** Ends the current wait. */
  wake(): void {
    this.#wake()
  }

  close(): void {
    for (const partition of this.#partitions) partition.removeWaiter()
    this.#letGo?.()
    this.#keepAlive.close()
  }
}
