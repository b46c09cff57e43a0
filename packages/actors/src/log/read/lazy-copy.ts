import type { Region } from '@walrus-log/core'
import { noteCopy } from '../../runtime/copies.js'

/**
 * The copy of a batch from which its records hand out their values' bytes. The application may keep and change those views: the reader never
 * reuses this memory, and never decodes from it. The copy is made at the first request, so a read of decoded values pays nothing.
 */
export class LazyCopy {
  readonly #from: number
  readonly #end: number
  #buffer: ArrayBufferLike | undefined
  /** Added to a position in the original to get the position in `#buffer`. */
  #shift = 0

  /** The original is the range [from, end) of its region. */
  constructor(from: number, end: number) {
    this.#from = from
    this.#end = end
  }

  /** `at` is a position in the original. */
  view(original: { readonly region: Region }, at: number, length: number): Uint8Array {
    return new Uint8Array(this.#buffer ?? this.#copy(original), at + this.#shift, length)
  }

  #copy(original: { readonly region: Region }): ArrayBufferLike {
    const length = this.#end - this.#from
    // Small buffers come from Node's pool, and large ones are not zeroed first.
    const copy = Buffer.allocUnsafe(length)
    // `fill` calls `memcpy`, whereas `set` copies shared memory word by word.
    copy.fill(original.region.view(this.#from, length))
    // Throws if another thread has overwritten the original meanwhile.
    void original.region
    noteCopy(length)
    this.#shift = copy.byteOffset - this.#from
    this.#buffer = copy.buffer
    return copy.buffer
  }
}
