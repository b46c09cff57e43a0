import { type InputSource, PeekingSource } from './peeking-source.js'

/** Fewer NUL bytes may be part of UTF-16, or of the signature of a binary file. */
export const HOLE_BYTES_MIN = 4

const NEWLINE = 0x0a
const HOLE = Buffer.alloc(HOLE_BYTES_MIN)

/** Drops the NUL bytes before each line of a pipe. `tail -F` passes on the hole of each file that it follows; see `Input.holeBytes`. */
export class HolelessSource extends PeekingSource {
  readonly #source: InputSource
  /** What the previous read ended with. */
  #last: 'line end' | 'hole' | 'text' = 'line end'

  constructor(source: InputSource) {
    super()
    this.#source = source
  }

  protected override arrivalOfMore(): Promise<void> | undefined {
    return this.#source.arrival()
  }

  protected override async readMore(space: Uint8Array): Promise<number> {
    for (;;) {
      const bytesRead = await this.#source.read(space)
      if (bytesRead === 0) return 0
      const length = this.#dropHoles(Buffer.from(space.buffer, space.byteOffset, bytesRead))
      if (length > 0) return length
    }
  }

  /** Moves the other bytes to the front, and returns their number. */
  #dropHoles(bytes: Buffer): number {
    let [length, kept] = [0, 0]
    for (let at = this.#last === 'hole' ? 0 : bytes.indexOf(HOLE); at !== -1; at = bytes.indexOf(HOLE, at)) {
      const start = at
      while (bytes[at] === 0) at++
      if (start === 0 ? this.#last === 'text' : bytes[start - 1] !== NEWLINE) continue
      length += bytes.copy(bytes, length, kept, start)
      kept = at
    }
    this.#last = kept === bytes.length ? 'hole' : bytes.at(-1) === NEWLINE ? 'line end' : 'text'
    return kept === 0 ? bytes.length : length + bytes.copy(bytes, length, kept)
  }

  override close(): Promise<void> {
    return this.#source.close()
  }
}
