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
  /** While the consumer holds less, every partition has room. These two fields save the calls for most records. */
  shortBytes: number
  /** While its usage rises and stays below this, `update` does nothing. */
  stepBytes = STEP_BYTES
  readonly #buffers: ProcessBuffers
  readonly #bytesMax: number
  readonly #own: ReadUsage = { bytes: 0, partitions: 0 }
  #otherBytes = 0

  constructor(buffers: ProcessBuffers) {
    this.#buffers = buffers
    this.#bytesMax = buffers.bytesMax
    this.shortBytes = buffers.bytesMax / 2
  }

  /** `bytes` are the consumer's, and `partitionBytes` those of the partition that would read. */
  hasRoom(bytes: number, partitionBytes: number): boolean {
    if (bytes < this.shortBytes || partitionBytes === 0) return true
    return bytes + this.#otherBytes < this.#bytesMax && partitionBytes < this.partitionBytes
  }

  /** Call when the consumer's usage has changed. */
  update(bytes: number, partitions: number): void {
    if (Math.abs(bytes - this.#own.bytes) >= STEP_BYTES || partitions !== this.#own.partitions)
      this.#share(bytes, partitions)
  }

  /** Like `update`, but while memory is short, also learns whether the others have freed some. */
  refresh(bytes: number, partitions: number): void {
    if (bytes >= this.shortBytes) this.#share(bytes, partitions)
    else this.update(bytes, partitions)
  }

  #share(bytes: number, partitions: number): void {
    this.#own.bytes = bytes
    this.#own.partitions = partitions
    const all = this.#buffers.share(this.#own)
    this.#otherBytes = all.bytes - bytes
    this.shortBytes = this.#bytesMax / 2 - this.#otherBytes
    this.stepBytes = bytes + STEP_BYTES
    this.partitionBytes = this.#bytesMax / 4 / Math.max(all.partitions, 1)
  }
}
