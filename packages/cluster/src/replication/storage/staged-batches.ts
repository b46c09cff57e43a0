import { batchBaseOffset, batchLength, batchRecordCount, type Region } from '@walrus-log/core'
import type { Batches } from './replica-reader.js'

interface Span {
  buffer: ArrayBufferLike
  from: number
  to: number
  first: number
  next: number
}

/** Batches that have offsets but are not written yet. Batches that are adjacent in memory are merged into one span. */
export class StagedBatches {
  readonly #spans: Span[] = []

  add(region: Region, at: number): void {
    const { buffer, byteOffset } = region.u8
    const from = byteOffset + at
    const to = from + batchLength(region, at)
    const first = batchBaseOffset(region, at)
    const next = first + batchRecordCount(region, at)
    const last = this.#spans.at(-1)
    if (last?.buffer === buffer && last.to === from) {
      last.to = to
      last.next = next
    } else this.#spans.push({ buffer, from, to, first, next })
  }

  take(): Batches[] {
    return this.#spans
      .splice(0)
      .map(({ buffer, from, to, first, next }) => ({ first, next, bytes: new Uint8Array(buffer, from, to - from) }))
  }
}
