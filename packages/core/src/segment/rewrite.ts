import { batchAcknowledgedOffset, batchBaseOffset } from '../format/batch.js'
import type { Region } from '../format/region.js'
import { READ_CHUNK_BYTES } from '../limits.js'
import type { OpenFile } from '../storage/file-system.js'

/** Tracks the trailing batches that may never have been synced, because no later batch's stamp shows them as acknowledged. */
export class UnprovenTail {
  #acknowledged = 0
  /** The unproven batches in ascending order, flattened as offset and position pairs. */
  #waiting: number[] = []
  readonly #isAllInDoubt: boolean

  /** With `isAllInDoubt`, even acknowledged batches may be unsynced. */
  constructor(isAllInDoubt = false) {
    this.#isAllInDoubt = isAllInDoubt
  }

  add(region: Region, at: number, position: number): void {
    if (this.#isAllInDoubt && this.#waiting.length > 0) return
    this.#acknowledged = Math.max(this.#acknowledged, batchAcknowledgedOffset(region, at))
    let proven = 0
    while (proven < this.#waiting.length && this.#waiting[proven] < this.#acknowledged) proven += 2
    if (proven > 0) this.#waiting.splice(0, proven)
    this.#waiting.push(batchBaseOffset(region, at), position)
  }

  /** The position of the first unproven batch, if any. */
  get position(): number | undefined {
    return this.#waiting[1]
  }
}

/**
 * Rewrites the bytes [from, to), so that the next sync must flush them. After a failed sync, possibly in an earlier process, the OS
 * marks pages as clean that never reached the disk. Another sync would succeed without writing them.
 */
export function rewrite(file: OpenFile, from: number, to: number): void {
  const chunk = new Uint8Array(Math.min(to - from, READ_CHUNK_BYTES))
  for (let position = from; position < to;) {
    const bytes = file.read(chunk, 0, Math.min(chunk.length, to - position), position)
    if (bytes === 0) return
    file.write(chunk, 0, bytes, position)
    position += bytes
  }
}
