import { assert, WalrusError } from '@walrus-log/core'
import type { LogPartition, SoleWriter } from './entity-log.js'

/** Records from this sequence on, up to the next run, are at consecutive offsets. */
interface Run {
  readonly sequence: number
  readonly offset: number
}

/**
 * The offsets of the records that one writer has appended, by their sequences. An acknowledgement may lack the offset, and records of
 * others may lie between the writer's own. In both cases the offsets are read from the log, and never guessed.
 *
 * Invariants: `#runs` ascend; they place every record below `#sequenceEnd` that compaction has left; all later records are at or above
 * `#offsetEnd`.
 */
export class OwnOffsets {
  readonly #partition: LogPartition
  readonly #writer: SoleWriter
  readonly #runs: Run[]
  #sequenceEnd: number
  #offsetEnd: number

  /** `offsetEnd`: where the partition ended after the writer had taken it, and before its first append. */
  constructor(partition: LogPartition, writer: SoleWriter, offsetEnd: number) {
    this.#partition = partition
    this.#writer = writer
    this.#sequenceEnd = writer.sequenceFirst
    this.#offsetEnd = offsetEnd
    this.#runs = [{ sequence: writer.sequenceFirst, offset: offsetEnd }]
  }

  /** Of a record that `place` has covered. */
  offsetOf(sequence: number): number {
    assert(sequence < this.#sequenceEnd, 'a record is placed before its offset is used')
    const runs = this.#runs
    let index = runs.length - 1
    while (runs[index].sequence > sequence) index--
    return runs[index].offset + sequence - runs[index].sequence
  }

  /** The records below `sequenceEnd` are stored, and end at `offsetEnd` if that is known. Calls do not overlap. */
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
    // Brings this process's view of the end up to date, which an acknowledgement without an offset does not.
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
