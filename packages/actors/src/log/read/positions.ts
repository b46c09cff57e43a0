// Reading from positions that an application stores outside the log.
//
// A position is `PARTITION:OFFSET:CREATED:EPOCH-FIRST...`: the next offset to read, the topic's `createdMs`, and the latest epochs before
// that offset, each with its first offset. `CREATED` and the epoch fields are in base 36.

import { commonEnd, type Epoch, type History, shown, systemErrorCode, WalrusError } from '@walrus-log/core'
import type { LogClient } from '../client/log-client.js'
import { retryThroughOutage, unlessAbortedInOutage } from '../client/outages.js'
import type { TopicPlace } from '../client/place.js'
import type { FilledReadOptions } from '../shared/options.js'
import type { Batch } from './batch.js'
import type { Gap } from './gap.js'
import { type ReadAccess, readTopic } from './reader.js'

/** A batch or a gap of a read with `positions`. */
export type Positioned<Item> = Item & {
  /** The partition's position after this batch. Store it together with the batch's effects, and pass it in `positions` to continue. */
  readonly position: string
}

interface Position {
  partition: number
  offset: number
  createdMs: number
  epochs: readonly Epoch[]
}

/** How many epochs a position stores. With several, a divergence can be located exactly even if the log has lost the latest epochs. */
const EPOCHS_KEPT = 4
const POSITION = /^\d{1,4}:\d{1,15}:[0-9a-z]{1,10}(:[0-9a-z]{1,10}-[0-9a-z]{1,10}){0,4}$/

function encodePosition({ partition, offset, createdMs, epochs }: Position): string {
  let text = `${partition}:${offset}:${createdMs.toString(36)}`
  for (const epoch of epochs) text += `:${epoch.id.toString(36)}-${epoch.offset.toString(36)}`
  return text
}

function decodePosition(text: string): Position {
  const [partition, offset, created, ...rest] = text.split(':')
  const epochs = rest.map((epoch) => {
    const [id, first] = epoch.split('-').map((number) => Number.parseInt(number, 36))
    return { id, offset: first }
  })
  if (POSITION.test(text) && (epochs.at(-1)?.offset ?? -1) < Number(offset) && epochs.length > 0 === Number(offset) > 0)
    return { partition: Number(partition), offset: Number(offset), createdMs: Number.parseInt(created, 36), epochs }
  throw refused(`${shown(text)} is not a position; pass a value of batch.position`)
}

/** See `Topic.read`. */
export function readFromPositions<Value>(
  client: LogClient,
  topic: TopicPlace,
  access: ReadAccess,
  options: FilledReadOptions,
): AsyncGenerator<Positioned<Batch<Value> | Gap>, void, undefined> {
  if (options.from !== 'start') throw refused('from cannot be combined with positions; leave one of them out')
  const positions = new Map<number, Position>()
  for (const position of options.positions!.map(decodePosition)) {
    const { partition } = position
    if (positions.has(partition))
      throw refused(`partition ${partition} of ${topic.config.name} has two positions; keep only its latest one`)
    if ((options.partition ?? partition) === partition) positions.set(partition, position)
  }
  return readChecked(client, topic, access, options, positions)
}

/**
 * Yields a batch only if the partition's history did not change while the batch was read. Only a new writer starts an epoch, so the history
 * is fetched again only when the lease epoch changes between batches.
 */
async function* readChecked<Value>(
  client: LogClient,
  topic: TopicPlace,
  access: ReadAccess,
  options: FilledReadOptions,
  positions: Map<number, Position>,
): AsyncGenerator<Positioned<Batch<Value> | Gap>, void, undefined> {
  const { name, createdMs } = topic.config
  const attempt = (): Promise<History[]> => client.control.histories({ topic: name, slot: topic.partitions[0].slot })
  const load = (): Promise<History[]> =>
    unlessAbortedInOutage(
      client,
      options.signal,
      retryThroughOutage(client, () => options.follow, attempt),
    )
  let histories = await load()
  const isUnchanged = async (): Promise<boolean> => {
    const before = histories
    histories = await load()
    return isSameHistory(before, histories)
  }
  const positionAt = (partition: number, offset: number): Position => {
    const epochs = (histories[partition] ?? []).filter((epoch) => epoch.offset < offset).slice(-EPOCHS_KEPT)
    return { partition, offset, createdMs, epochs }
  }
  for (let isCurrent = false; !isCurrent; ) {
    const starts = new Map<number, number>()
    for (const [partition, { offset, epochs, createdMs: topicMs }] of positions) {
      const history = topicMs === createdMs ? histories[partition] : undefined
      const end = history === undefined ? 0 : commonEnd(history, epochs, offset)
      if (end < offset) throw diverged(name, offset, positionAt(partition, end))
      starts.set(partition, offset)
    }
    const leaseEpochs: number[] = []
    isCurrent = true
    try {
      for await (const batch of readTopic<Value>(client, topic, access, options, starts)) {
        const { partition } = batch
        const leaseEpoch = batch.gap === undefined ? batch.leaseEpoch : -1
        if (client.hasOtherWriters ? leaseEpochs[partition] !== leaseEpoch : partition >= histories.length) {
          isCurrent = await isUnchanged()
          if (!isCurrent) break
          leaseEpochs[partition] = leaseEpoch
        }
        const position = positionAt(partition, batch.gap === undefined ? batch.offsetEnd : batch.to)
        positions.set(partition, position)
        yield Object.assign(batch, { position: encodePosition(position) })
      }
    } catch (error) {
      // A rescue may have shortened the partition after its history was read.
      if (systemErrorCode(error) !== 'OFFSET_OUT_OF_RANGE' || (await isUnchanged())) throw error
      isCurrent = false
    }
  }
}

const isSameHistory = (one: readonly History[], other: readonly History[]): boolean =>
  one.length === other.length && one.every((history, at) => history.at(-1)!.id === other[at].at(-1)!.id)

function diverged(topic: string, read: number, resume: Position): WalrusError {
  const { partition, offset } = resume
  return new WalrusError(
    'LOG_DIVERGED',
    `partition ${partition} of ${topic} no longer has the records that were read at offsets ${offset} to ${read - 1}, and reuses these offsets; undo their effects, and continue from error.resumeAt`,
    { topic, partition, offset, resumeAt: encodePosition(resume) },
  )
}

const refused = (message: string): WalrusError => new WalrusError('INVALID_ARGUMENT', message, { field: 'positions' })
