import { type Batches, PIECE_BYTES } from './storage/replica-reader.js'

/** The limit on retained bytes per partition: roughly what ten producers have in flight. */
const BYTES_MAX = 16 * 1024 * 1024

/**
 * A leader's latest writes, kept in the buffers that they arrived in, so that up-to-date followers are served without a disk read.
 *
 * Invariant: each of `#pieces` begins where the previous one ends, and `#bytes` is the sum of their lengths.
 */
export class RecentBatches {
  readonly #pieces: Batches[] = []
  #bytes = 0
  /** The last range of writes that was joined into one buffer. It is cached because the followers usually need the same range. */
  #joined: Batches | undefined

  add(piece: Batches): void {
    this.#pieces.push(piece)
    this.#bytes += piece.bytes.length
    while (this.#bytes > BYTES_MAX) this.#bytes -= this.#pieces.shift()!.bytes.length
  }

  /** Returns the writes from `offset` on: at least one, and up to `PIECE_BYTES`. Undefined if no retained write starts at `offset`. */
  from(offset: number): Batches | undefined {
    if (this.#joined?.first === offset) return this.#joined
    const pieces = this.#pieces
    const begin = pieces.findLastIndex(({ first }) => first <= offset)
    if (pieces[begin]?.first !== offset) return undefined
    let end = begin + 1
    for (let bytes = pieces[begin].bytes.length; end < pieces.length; end++) {
      bytes += pieces[end].bytes.length
      if (bytes > PIECE_BYTES) break
    }
    if (end === begin + 1) return pieces[begin]
    const bytes = Buffer.concat(pieces.slice(begin, end).map((piece) => piece.bytes))
    this.#joined = { first: offset, next: pieces[end - 1].next, bytes }
    return this.#joined
  }

  /** Releases the writes that end at or before `offset`. */
  drop(offset: number): void {
    this.#joined = undefined
    while (this.#pieces[0]?.next <= offset) this.#bytes -= this.#pieces.shift()!.bytes.length
  }
}
