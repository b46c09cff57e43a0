// How the threads of a forwarded log tell that it has lost records since they learned something. The forwarding thread counts each
// partition's losses, and whatever depends on the lost records carries the count that it began with. See `forward/loss-watch.ts`.

import { type Divergence, WalrusError } from '@walrus-log/core'
import { HEADER_LOSSES_AT } from '../../../runtime/memory/layout.js'
import type { SharedMemory } from '../../../runtime/memory/shared-memory.js'
import { SharedPartition } from '../../common/shared-partition.js'

/** Rises after the count of any partition has, and when a topic could not be checked for losses. */
export const logLosses = ({ words }: SharedMemory): number => Atomics.load(words, HEADER_LOSSES_AT)

export const partitionLosses = (memory: SharedMemory, partitions: readonly { slot: number }[]): number[] =>
  partitions.map(({ slot }) => new SharedPartition(memory, slot).losses)

/** The leader epoch of the last of a partition's divergences, or 0. It rises with each loss. */
export const lossEpochOf = (divergences: readonly Divergence[]): number => divergences.at(-1)?.leaderEpoch ?? 0

/**
 * A restored cursor log grants the same generations again. So within a process, a grant's generation has its partition's count in the high
 * bits. Consumers then tell the two grants apart, and their commits show on which side of a loss they were made.
 */
const GENERATIONS = 2 ** 40
export const localGeneration = (generation: number, losses: number): number => generation + losses * GENERATIONS

/** The generation as the log knows it, or undefined if the grant preceded a loss. */
export function storedGeneration(local: number, losses: number): number | undefined {
  return Math.floor(local / GENERATIONS) === losses ? local % GENERATIONS : undefined
}

export function replacedRecordsError(topic: string, partition: number, offset: number, readerAt: number): WalrusError {
  return new WalrusError(
    'LOG_DIVERGED',
    `partition ${partition} of ${topic} has lost the records from offset ${offset} on, and reuses their offsets, but this read extends to ${readerAt}; read again from ${offset}`,
    { topic, partition, offset },
  )
}

export function staleTrimError(topic: string): WalrusError {
  const message = `${topic} has lost records during a trim, which may or may not have happened; check its offsets before you repeat it`
  return new WalrusError('LOG_DIVERGED', message, { topic })
}
