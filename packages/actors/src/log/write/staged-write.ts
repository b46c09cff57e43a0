import type { PartitionLog, Region } from '@walrus-log/core'

/**
 * Collects the batches for one write call without copying them. Batches that are adjacent in the arena are merged into one span. Owned by
 * one partition's writer; the memory still belongs to the lanes.
 *
 * Invariant: `bytes` is the total length of the views and the span. The span is the last piece. Most passes have only a span, which is
 * written without allocating a view.
 */
export class StagedWrite {
  bytes = 0
  readonly #arena: Region
  #views: Uint8Array[] | undefined
  #spanAt = 0
  #spanEnd = 0

  constructor(arena: Region) {
    this.#arena = arena
  }

  /** `region` is the arena, or the batch's own memory. */
  add(region: Region, at: number, length: number): void {
    if (region !== this.#arena) {
      this.#endSpan()
      this.#views!.push(region.u8.subarray(at, at + length))
    } else {
      if (this.#spanEnd !== at) {
        if (this.#spanEnd > this.#spanAt) this.#endSpan()
        this.#spanAt = at
      }
      this.#spanEnd = at + length
    }
    this.bytes += length
  }

  /** Writes the staged batches to the log, and clears them. */
  writeTo(log: PartitionLog): void {
    if (this.#views === undefined) log.writeStagedSpan(this.#arena.u8, this.#spanAt, this.#spanEnd - this.#spanAt)
    else {
      this.#endSpan()
      log.writeStaged(this.#views)
    }
    this.clear()
  }

  clear(): void {
    this.#views = undefined
    this.#spanAt = 0
    this.#spanEnd = 0
    this.bytes = 0
  }

  #endSpan(): void {
    this.#views ??= []
    if (this.#spanEnd > this.#spanAt) this.#views.push(this.#arena.view(this.#spanAt, this.#spanEnd - this.#spanAt))
    this.#spanAt = 0
    this.#spanEnd = 0
  }
}
