// What the scheduler and the transaction coordinator use of a single-host log.

import {
  type History,
  isInternalTopic,
  measureDisk,
  processWarning,
  type ReadPosition,
  systemErrorCode,
  type TopicConfig,
  type TopicRequest,
  verifyCommand,
  WalrusError,
} from '@walrus-log/core'
import type { BufferKeeper } from '../../buffer/keeper.js'
import type { OpenedProducer, OpenProducerRequest } from '../../client/calls.js'
import type { LogClient } from '../../client/log-client.js'
import type { PartitionPlace, TopicPlace } from '../../client/place.js'
import { deletedTopicError } from '../../common/errors.js'
import type { SharedPartition } from '../../common/shared-partition.js'
import { lostRangeError } from '../../common/visit-values.js'
import type { ReaderPool } from '../../pool/reader-pool.js'
import type { BatchesReply, BatchesRequest } from '../../pool/store-calls.js'
import type { ScheduleLog, ScheduleTarget } from '../../schedule/protocol.js'

export interface HostServices {
  client: LogClient
  /** The namespace's directory. */
  directory: string
  pool: ReaderPool
  /** Whether clients can outlive this host, as in a shared log. */
  hasRemoteClients: boolean
  /** See `OwnedFiles.onFailed`. */
  onFailed: ((error: Error) => void) | undefined
  placeOf(topic: string): Promise<TopicPlace> | undefined
  /** Opens a topic once the `require` check has passed. No other change of the topic can run in between. */
  open(topic: string, request: TopicRequest, require?: () => Promise<void>): Promise<TopicPlace>
  /** Unlike a client's call, this rejects with `STORE_UNAVAILABLE` during an outage of the object store. */
  openProducer(request: OpenProducerRequest): Promise<OpenedProducer>
  trim(slot: number, before: number): Promise<unknown>
  /** Loads it if necessary. */
  bufferKeeper(): Promise<BufferKeeper>
  /** Returns the history of the topic's first partition. */
  historyOf(place: TopicPlace): History
}

/** The interval at which batch positions in the open segment are cached. */
const POSITION_INTERVAL_BYTES = 16 * 1024
/** These errors cause no warning, because the next attempt handles them. */
const EXPECTED = /^(CLOSED|UNKNOWN_TOPIC)$/

/** Returns a function that warns about failed background work, unless the task's last warning was the same. */
export function warner(code: string, { onFailed }: HostServices): (what: string, error: Error) => void {
  const warnings = new Map<string, string>()
  return (what, error) => {
    onFailed?.(error)
    const warning = `${what} has failed: ${error.message}`
    if (EXPECTED.test(systemErrorCode(error)) || warnings.get(what) === warning) return
    warnings.set(what, warning)
    processWarning(warning, code)
  }
}

/** Resolves to infinity if the file system does not tell. */
export const freeBytesOf = ({ directory }: HostServices): Promise<number> =>
  measureDisk(directory).then(
    ({ sizeBytes, freeBytes }) => (sizeBytes === 0 ? Number.POSITIVE_INFINITY : freeBytes),
    () => Number.POSITIVE_INFINITY,
  )

/** Returns undefined if the topic is deleted or internal. */
export async function targetConfig(
  { placeOf, pool }: HostServices,
  { topic, createdMs }: ScheduleTarget,
): Promise<TopicConfig | undefined> {
  const config =
    (await placeOf(topic))?.config ??
    (await pool.store.topic(topic).catch((error) => {
      if (systemErrorCode(error) !== 'UNKNOWN_TOPIC') throw error
    }))
  return config?.createdMs === createdMs && !isInternalTopic(topic) ? config : undefined
}

/** Opens the topic. Rejects with `UNKNOWN_TOPIC` if it is deleted, even if it has been created again. */
export function openTarget(
  { pool, open }: HostServices,
  target: ScheduleTarget,
  request: TopicRequest = {},
): Promise<TopicPlace> {
  return open(target.topic, request, async () => {
    if ((await pool.store.topic(target.topic)).createdMs !== target.createdMs) throw deletedTopicError(target.topic)
  })
}

/** Reads the acknowledged batches of an internal topic's partition. A read that begins in a gap rejects with `lostRangeError`. */
export function partitionReader(
  pool: ReaderPool,
  shared: SharedPartition,
  topic: string,
  { directory, skip }: PartitionPlace,
): ScheduleLog['read'] {
  let known: ReadPosition[] = []
  /** Reused by all scans, so that replaying the schedule at a restart does not allocate a buffer for each read. */
  let window: SharedArrayBuffer | undefined
  const read = (request: BatchesRequest): Promise<BatchesReply> =>
    pool.store.readBatches(request).catch((cause) => {
      const { from: offset } = request
      if (offset < shared.firstOffset || !/^(ENOENT|OFFSET_OUT_OF_RANGE)$/.test(systemErrorCode(cause))) throw cause
      const message = `${directory} lacks the segment with offset ${offset}; put it back, or accept the loss with '${verifyCommand(directory, 'partition', 'skip')}'`
      throw new WalrusError('SEGMENT_CORRUPT', message, { offset, cause })
    })
  return async (from, bytesMax, isScan) => {
    if (isScan) window ??= new SharedArrayBuffer(bytesMax)
    const into = isScan ? window : undefined
    const end = { ...shared.durable }
    if (known[0]?.baseOffset !== end.baseOffset) known = []
    const near = known.findLast(({ offset }) => offset <= from)
    const request = { directory, from, bytesMax, into, end, near, skip }
    const { batches, positions, gap } = await read(request).catch((error) => {
      // Retry without the `near` hint, because the search that started there may have hit an unrelated corrupt batch.
      if (near === undefined || systemErrorCode(error) !== 'SEGMENT_CORRUPT') throw error
      return read({ ...request, near: undefined })
    })
    if (gap !== undefined) throw lostRangeError(topic, [gap.from, gap.to])
    for (const found of positions) {
      const isNew = found.position >= (known.at(-1)?.position ?? 0) + POSITION_INTERVAL_BYTES
      if (isNew && found.baseOffset === (known[0] ?? end).baseOffset) known.push(found)
    }
    return batches
  }
}
