import { assert, WalrusError } from '@walrus-log/core'
import type { LogPartition, SoleWriter } from './entity-log.js'

/** A series of records with consecutive offsets. It starts at `sequence`, and ends where the next run starts. */
interface Run {
  readonly sequence: number
  readonly offset: number
}

/**
 * Maps the sequences of one writer's records to their offsets. An acknowledgement may lack the offset, and other writers' records may be
 * interleaved. In both cases the offsets are read from the log, and never guessed.
 *
 * Invariants: `#runs` ascend; they locate every record below `#sequenceEnd` that compaction has kept; all later records are at or above
 * `#offsetEnd`.
 */
export class OwnOffsets {
  readonly #partition: LogPartition
  readonly #writer: SoleWriter
  readonly #runs: Run[]
  #sequenceEnd: number
  #offsetEnd: number

  /** `offsetEnd`: the end of the partition after the writer acquired it, and before its first append. */
  constructor(partition: LogPartition, writer: SoleWriter, offsetEnd: number) {
    this.#partition = partition
    this.#writer = writer
    this.#sequenceEnd = writer.sequenceFirst
    this.#offsetEnd = offsetEnd
    this.#runs = [{ sequence: writer.sequenceFirst, offset: offsetEnd }]
  }

  /** The record must have been covered by a call to `place`. */
  offsetOf(sequence: number): number {
    assert(sequence < this.#sequenceEnd, 'a record is placed before its offset is used')
    const runs = this.#runs
    let index = runs.length - 1
    while (runs[index].sequence > sequence) index--
    return runs[index].offset + sequence - runs[index].sequence
  }

  /** Notes that all records below `sequenceEnd` are stored. `offsetEnd` is the offset after them, if known. Calls must not overlap. */
  place(sequenceEnd: number, offsetEnd: number | undefined): Promise<void> | undefined {
    if (sequenceEnd <= this.#sequenceEnd) return undefined
    if (offsetEnd !== this.#offsetEnd + sequenceEnd - this.#sequenceEnd) return this.#read(sequenceEnd)
    this.#sequenceEnd = sequenceEnd
    this.#offsetEnd = offsetEnd
    return undefined
  }

  /** Reads to the end, because the acknowledgements that follow usually lack their offsets too. */
  async #read(sequenceEnd: number): Promise<void> {
    const partition = this.#partition
    // Refresh this process's view of the end, which an acknowledgement without an offset does not update.
    await partition.ends()
    for await (const batch of partition.read(this.#offsetEnd)) {
      if (batch.producerId !== this.#writer.producerId) continue
      for (const { offset } of batch) {
        const sequence = offset + batch.sequenceShift
        if (offset - sequence !== this.#offsetEnd - this.#sequenceEnd) this.#runs.push({ sequence, offset })
        this.#sequenceEnd = sequence + 1
        this.#offsetEnd = offset + 1
      }
    }
    if (this.#sequenceEnd >= sequenceEnd) return
    throw new WalrusError(
      'OFFSET_OUT_OF_RANGE',
      `${partition.name} is missing acknowledged records from offset ${this.#offsetEnd} on; check whether it was trimmed or rescued`,
      { offset: this.#offsetEnd },
    )
  }
}
