// What the parts of a log share about topics with `bufferBytes`. See log/buffer/README.md.

import { WalrusError } from '@walrus-log/core'

/** How full one partition of a buffer is. */
export interface PartitionFill {
  /** The size of the batches that have not been freed. */
  bytes: number
  /** The group whose cursor is lowest. Null if the topic has no group. */
  slowestGroup: string | null
}

/** How full a buffer is. This is part of the protocols. */
export interface BufferFill {
  bufferBytes: number
  /** By partition. */
  partitions: PartitionFill[]
}

/** How full a topic with `bufferBytes` is. */
export interface BufferStats {
  /** The topic's `bufferBytes`. */
  bytesMax: number
  /** The uncompressed size of the records that have not been freed, with their framing. */
  bytes: number
  /** The fullest partition's bytes, as a fraction of its share of `bytesMax`. At 1 or more, that partition refuses appends. */
  fill: number
  /** The group that is furthest behind in that partition. Null if the topic has no group. */
  slowestGroup: string | null
}

/** A leader or an owner accepts this much beyond a partition's share, for the batches that were sent before their producers knew. */
export const OVERSHOOT_BYTES_MAX = 16 * 1024 * 1024

/** How much a partition can still take. It is full at 0 or less. */
export const roomOf = ({ bufferBytes, partitions }: BufferFill, partition: number): number =>
  bufferBytes / partitions.length - (partitions[partition]?.bytes ?? 0)

/** `where` is `topic/partition`. Omit `slowestGroup` if the groups are not known. */
export function topicFullError(where: string, slowestGroup?: string | null): WalrusError {
  const cause =
    slowestGroup === null
      ? 'the topic has no group, so nothing is freed; start a consumer'
      : slowestGroup === undefined
        ? "a group has not read it; find that group with 'walrus group list', and let it catch up"
        : `its slowest group is ${JSON.stringify(slowestGroup)}; let that group catch up, delete it if it is abandoned`
  return new WalrusError(
    'TOPIC_FULL',
    `${where} has reached its share of bufferBytes, and ${cause}, or raise bufferBytes`,
  )
}
