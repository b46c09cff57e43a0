import { NEWLINE } from '../boundaries/boundaries.js'
import type { ParsedRecord } from '../parse/parsed-record.js'
import { streamOf } from '../resume/counting.js'
import type { RecordPack } from './messages.js'

const VALUES_BYTES_MIN = 4096

/** Collects the records of a chunk for one stream. */
class PackBuilder {
  readonly #stream: number
  readonly #ends: number[] = []
  readonly #lines: number[] = []
  readonly #keys: RecordPack['keys'] = []
  readonly #exported: RecordPack['exported'] = []
  #values = new Uint8Array(VALUES_BYTES_MIN)
  #valuesBytes = 0
  reportedCount = 0

  constructor(stream: number) {
    this.#stream = stream
  }

  add({ value, key, exported }: ParsedRecord, line: number): void {
    const end = this.#valuesBytes + (value?.length ?? 0)
    if (end > this.#values.length) {
      const larger = new Uint8Array(Math.max(end, this.#values.length * 2))
      larger.set(this.#values.subarray(0, this.#valuesBytes))
      this.#values = larger
    }
    if (value !== null) this.#values.set(value, this.#valuesBytes)
    this.#valuesBytes = end
    this.#ends.push(end)
    this.#lines.push(line)
    if (exported !== undefined) {
      // Copy the bytes: a small Buffer is a view of Node's pool, and posting it would copy the whole pool to the other thread.
      const headers = exported.headers && new Uint8Array(exported.headers)
      this.#keys.push(key && new Uint8Array(key as Uint8Array))
      this.#exported.push({ ...exported, headers, isTombstone: value === null })
    } else if (key !== undefined) this.#keys.push(key)
  }

  build(): RecordPack {
    return {
      stream: this.#stream,
      values: this.#values,
      ends: Uint32Array.from(this.#ends),
      lines: Uint32Array.from(this.#lines),
      reportedCount: this.reportedCount,
      keys: this.#keys,
      exported: this.#exported,
    }
  }
}

/** Distributes the records of a chunk to their streams. */
export class Packer {
  readonly #bytes: Uint8Array
  readonly #streamWithoutKey: number
  readonly #partitions: number
  readonly #builders = new Map<number, PackBuilder>()
  /** The position of the first uncounted newline, or the end of the chunk. */
  #newlineAt: number
  #line = 0

  constructor(bytes: Uint8Array, { stream, partitions }: { stream: number; partitions: number }) {
    this.#bytes = bytes
    this.#streamWithoutKey = stream
    this.#partitions = partitions
    this.#newlineAt = this.#newlineFrom(0)
  }

  add(record: ParsedRecord, isReported = false): void {
    const stream = streamOf(record, this.#streamWithoutKey, this.#partitions)
    let builder = this.#builders.get(stream)
    if (!builder) {
      builder = new PackBuilder(stream)
      this.#builders.set(stream, builder)
    }
    builder.add(record, this.#lineOf(record.position))
    if (isReported) builder.reportedCount++
  }

  build(): RecordPack[] {
    return [...this.#builders.values()].map((builder) => builder.build())
  }

  /** Records arrive in position order, so each byte is scanned only once, even in a chunk without newlines. */
  #lineOf(position: number): number {
    while (this.#newlineAt < position) {
      this.#line++
      this.#newlineAt = this.#newlineFrom(this.#newlineAt + 1)
    }
    return this.#line
  }

  #newlineFrom(position: number): number {
    const at = this.#bytes.indexOf(NEWLINE, position)
    return at === -1 ? this.#bytes.length : at
  }
}
