import {
  batchBaseOffset,
  batchEpoch,
  batchProducerId,
  isBatchOfNamed,
  isBatchThinned,
  QUEUE_PRODUCER_ID,
  type Region,
} from '@walrus-log/core'
import type { LeaseChain } from './lease.js'

// Earlier versions could open a stopped node's folder as a single-host log and append to it, as `walrus trim` did to `__cursors`. Such
// batches have the next epoch, so they can be mistaken for those of a later lease. They are recognized by their producer id: a leader
// accepts only ids in the range of named producers, and a queue's entries.

/** Batches at the end of a replica's log that were neither written by a leader nor synced by the node itself. */
export interface ForeignTail {
  offset: number
  epoch: number
}

/** Call for each batch in order, passing the result for the previous batch. `mark` is the `SyncedOffset`, or 0 if that is unknown. */
export function foreignTailWith(
  before: ForeignTail | undefined,
  region: Region,
  at: number,
  mark: number,
): ForeignTail | undefined {
  if (mark === 0 || isBatchOfNamed(region, at) || isBatchThinned(region, at)) return undefined
  if (batchProducerId(region, at) === QUEUE_PRODUCER_ID) return undefined
  const offset = batchBaseOffset(region, at)
  return offset < mark ? undefined : (before ?? { offset, epoch: batchEpoch(region, at) })
}

/** Whether the tail must be truncated. It is kept if it is part of an adopted log, this node has led since, or no other replica exists. */
export function needsTruncation({ offset, epoch }: ForeignTail, chain: LeaseChain, node: number): boolean {
  const { copies } = chain.at(-1)!
  if (epoch <= chain[0].number || copies.every((replica) => replica === node)) return false
  return !chain.some(({ holder: leader, first }) => leader === node && first > offset)
}
