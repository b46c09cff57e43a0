import type { Seam } from './input.js'
import { type InputSource, PeekingSource } from './peeking-source.js'

/** Reads a file, and inserts the bytes of each seam if the file continues after it. */
export class SplicedSource extends PeekingSource {
  readonly #source: InputSource
  readonly #seams: Seam[]
  #position: number

  /** `position` is where `source` begins in the file. */
  constructor(source: InputSource, position: number, sizeBytes: number, seams: readonly Seam[]) {
    super()
    this.#source = source
    this.#position = position
    this.#seams = seams.filter((seam) => seam.position < sizeBytes)
  }

  override get missingBytes(): number {
    return this.#source.missingBytes
  }

  protected override async readMore(space: Uint8Array): Promise<number> {
    const seam = this.#seams.at(0)
    if (seam?.position !== this.#position) {
      const bytesRead = await this.#source.read(space.subarray(0, seam && seam.position - this.#position))
      this.#position += bytesRead
      return bytesRead
    }
    const piece = seam.bytes.subarray(0, space.length)
    space.set(piece)
    if (piece.length === seam.bytes.length) this.#seams.shift()
    else this.#seams[0] = { ...seam, bytes: seam.bytes.subarray(piece.length) }
    return piece.length
  }

  override close(): Promise<void> {
    return this.#source.close()
  }
}
