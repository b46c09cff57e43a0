// What the parts of a log share about topics with `bufferBytes`. See log/buffer/README.md.

/** How full one partition of a buffer is. */
export interface PartitionFill {
  /** The size of the batches that have not been freed. */
  bytes: number
  /** The group whose cursor is lowest. Null if the topic has no group. */
  slowestGroup: string | null
  /** Changes whenever the keeper finds room in the partition. */
  openings?: number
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

export function bufferStats({ bufferBytes, partitions }: BufferFill): BufferStats {
  const fullest = partitions.reduce((most, each) => (each.bytes > most.bytes ? each : most))
  return {
    bytesMax: bufferBytes,
    bytes: partitions.reduce((sum, { bytes }) => sum + bytes, 0),
    fill: (fullest.bytes * partitions.length) / bufferBytes,
    slowestGroup: fullest.slowestGroup,
  }
}

/** A leader or an owner accepts this much beyond a partition's share, for the batches that were sent before their producers knew. */
export const OVERSHOOT_BYTES_MAX = 16 * 1024 * 1024

/** How much a partition can still take. It is full at 0 or less. */
export const roomOf = ({ bufferBytes, partitions }: BufferFill, partition: number): number =>
  bufferBytes / partitions.length - (partitions[partition]?.bytes ?? 0)

/**
 * One writer's wait for room in several partitions at once. A producer refills each as soon as it is freed, so they may never have room at
 * the same time. It is enough that each has had room during the wait.
 */
export class AwaitedRoom {
  /** By partition: its `openings` when the wait began, or null if it had room then. */
  readonly #seen = new Map<number, number | null | undefined>()

  /** Returns a partition that is still awaited. If there is none, the wait is over. `isSpent` says that other waiters have used up a partition's last opening. */
  firstFull(
    fill: BufferFill,
    partitions: readonly number[],
    isSpent?: (partition: number) => boolean,
  ): number | undefined {
    const [full] = partitions.filter((partition) => {
      const room = roomOf(fill, partition)
      const openings = fill.partitions[partition]?.openings
      if (!this.#seen.has(partition)) this.#seen.set(partition, room > 0 ? null : openings)
      return room <= 0 && (isSpent?.(partition) || this.#seen.get(partition) === openings)
    })
    if (full === undefined) this.#seen.clear()
    return full
  }
}
