import type { PartitionWriter } from './partition-writer.js'

/** A list that each pass fills and drains without allocating. A plain array would release its memory each time it was emptied. */
export class PartitionList {
  readonly #partitions: (PartitionWriter | undefined)[] = []
  #count = 0

  get count(): number {
    return this.#count
  }

  get isEmpty(): boolean {
    return this.#count === 0
  }

  add(partition: PartitionWriter): void {
    this.#partitions[this.#count++] = partition
  }

  drain(action: (partition: PartitionWriter) => void): void {
    for (let index = 0; index < this.#count; index++) {
      const partition = this.#partitions[index]!
      this.#partitions[index] = undefined
      action(partition)
    }
    this.#count = 0
  }
}
