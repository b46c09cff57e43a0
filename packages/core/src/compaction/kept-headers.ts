import { batchBaseOffset, batchProducerId, isBatchOfNamed } from '../format/batch.js'
import type { Region } from '../format/region.js'
import { EVICTOR_FENCE } from '../log/producers/producer-names.js'

/**
 * The batches whose headers stay when their records are gone: each idempotent producer's last one, which records its last sequence, and its
 * last one up to each eviction, so that a replica that is filled from the segment evicts the same names. Pure.
 */
export class KeptHeaders {
  /** Base offsets by producer id. */
  readonly #lastSinceEviction = new Map<number, number>()
  readonly #beforeEvictions = new Set<number>()

  /** Call for each batch in order, before any call of `has`. */
  note(region: Region, at: number): void {
    if (!isBatchOfNamed(region, at)) return
    const id = batchProducerId(region, at)
    this.#lastSinceEviction.set(id, batchBaseOffset(region, at))
    if (id !== EVICTOR_FENCE) return
    for (const offset of this.#lastSinceEviction.values()) this.#beforeEvictions.add(offset)
    this.#lastSinceEviction.clear()
  }

  has(region: Region, at: number): boolean {
    const offset = batchBaseOffset(region, at)
    return this.#lastSinceEviction.get(batchProducerId(region, at)) === offset || this.#beforeEvictions.has(offset)
  }
}
