/** What the consumers of a process hold, or one of them. */
export interface ReadUsage {
  bytes: number
  partitions: number
}

/** The memory for the records that all consumers of a process have read, but not yet handled. */
export interface ProcessBuffers {
  readonly bytesMax: number
  /** Publishes one consumer's usage, and returns that of all, including it. */
  share(own: ReadUsage): ReadUsage
}

/** A consumer shares its usage when it has changed by this much. Others therefore do not see up to this much of it. */
const STEP_BYTES = 128 * 1024

/**
 * Decides which of a consumer's partitions may read on. Pure.
 *
 *   the process holds            a partition may read
 *   less than half of the max    always
 *   less than the max            while it holds less than an equal share of a quarter of the max
 *   more                         one record at a time
 *
 * Stuck partitions therefore cannot take the memory that the others need to go on.
 */
export class ReadBudget {
  /** See the table. */
  partitionBytes = 0
  readonly #buffers: ProcessBuffers
  readonly #bytesMax: number
  readonly #own: ReadUsage = { bytes: 0, partitions: 0 }
  #otherBytes = 0

  constructor(buffers: ProcessBuffers) {
    this.#buffers = buffers
    this.#bytesMax = buffers.bytesMax
  }

  /** `bytes` are the consumer's, and `partitionBytes` those of the partition that would read. */
  hasRoom(bytes: number, partitionBytes: number): boolean {
    const all = bytes + this.#otherBytes
    if (2 * all < this.#bytesMax || partitionBytes === 0) return true
    return all < this.#bytesMax && partitionBytes < this.partitionBytes
  }

  isShort(bytes: number): boolean {
    return 2 * (bytes + this.#otherBytes) >= this.#bytesMax
  }

  /** Call when the consumer's usage has changed. */
  update(bytes: number, partitions: number): void {
    if (Math.abs(bytes - this.#own.bytes) >= STEP_BYTES || partitions !== this.#own.partitions)
      this.#share(bytes, partitions)
  }

  /** Like `update`, but while memory is short, also learns whether the others have freed some. */
  refresh(bytes: number, partitions: number): void {
    if (this.isShort(bytes)) this.#share(bytes, partitions)
    else this.update(bytes, partitions)
  }

  #share(bytes: number, partitions: number): void {
    this.#own.bytes = bytes
    this.#own.partitions = partitions
    const all = this.#buffers.share(this.#own)
    this.#otherBytes = all.bytes - bytes
    this.partitionBytes = this.#bytesMax / 4 / Math.max(all.partitions, 1)
  }
}
