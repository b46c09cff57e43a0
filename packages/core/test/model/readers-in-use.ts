import type { ReadPosition } from '#core/segment/segment-reader.js'
import type { SimulatedDisk } from '../support/simulated-disk.js'
import type { PartitionModel } from './model.js'
import { type FoundRecord, type FoundRecords, readPartition, require, requireEqual } from './read-partition.js'

/** Reads a partition and compares the results with its model. */
export class ReadersInUse {
  readonly #place: { disk: SimulatedDisk; directory: string }
  readonly #model: PartitionModel
  /** The position of a long-running reader that started when the log was opened. */
  #position: ReadPosition | undefined

  constructor({ model, ...place }: { disk: SimulatedDisk; directory: string; model: PartitionModel }) {
    this.#place = place
    this.#model = model
  }

  /** Resets the readers after a restart. */
  restart(): void {
    this.#position = undefined
  }

  /** Reads the records [from, to) and compares them with the model. */
  checkRecords(from: number, to: number): void {
    const { disk, directory } = this.#place
    this.#compare(readPartition(disk, directory, { from, to }), from, to)
  }

  /** Reads `windows` more windows with a new reader, starting at the saved position. The files may have changed in any way since. */
  readOn(windows: number): void {
    const { disk, directory } = this.#place
    const { first, acknowledged } = this.#model
    const from = Math.max(this.#position?.offset ?? first, first)
    const position = this.#position?.offset === from ? this.#position : undefined
    const found = readPartition(disk, directory, { from, to: acknowledged, position, windows })
    this.#position = found.next
    this.#compare(found, from, found.next?.offset ?? from)
  }

  #compare({ records, gaps }: FoundRecords, from: number, to: number): void {
    requireEqual(gaps.length, 0, 'gaps')
    let next = from
    for (const { offset, key, value, timestamp } of [...records, { offset: Math.max(to, from) } as FoundRecord]) {
      for (; next < offset; next++) require(this.#model.mayBeGone(next), `the record at ${next} is gone`)
      requireEqual(next++, offset, 'offset of a record')
      if (offset >= to) break
      const expected = this.#model.record(offset)
      requireEqual(key, expected?.key, `key at ${offset}`)
      requireEqual(value, expected?.value, `value at ${offset}`)
      requireEqual(timestamp, expected?.timestamp, `time at ${offset}`)
    }
  }

  /** Seeks to the first record at or after `timestampMs`, and compares the result with the model. */
  checkTime(timestampMs: number): void {
    const { disk, directory } = this.#place
    const { first, acknowledged } = this.#model
    const { records } = readPartition(disk, directory, { from: first, to: acknowledged, timestampMs })
    const found = records.find(({ timestamp }) => timestamp >= timestampMs)?.offset
    let expected: number | undefined
    for (let offset = acknowledged - 1; offset >= first; offset--) {
      const isExpected = this.#model.record(offset)!.timestamp >= timestampMs
      if (isExpected && (offset === found || !this.#model.mayBeGone(offset))) expected = offset
    }
    requireEqual(found, expected, `first record from ${timestampMs} on`)
  }
}
