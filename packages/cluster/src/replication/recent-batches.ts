import { type Batches, PIECE_BYTES } from './storage/replica-reader.js'

/** Of one partition: about what ten producers have under way. */
const BYTES_MAX = 16 * 1024 * 1024

/**
 * What a leader has written last, still in the memory that it came in, so that replicas which keep up are fed without a read.
 *
 * Invariant: each of `#pieces` begins where the one before ends, and `#bytes` is the sum of their lengths.
 */
export class RecentBatches {
  readonly #pieces: Batches[] = []
  #bytes = 0
  /** Replicas are most often fed with the same. */
  #joined: Batches | undefined

  add(piece: Batches): void {
    this.#pieces.push(piece)
    this.#bytes += piece.bytes.length
    while (this.#bytes > BYTES_MAX) this.#bytes -= this.#pieces.shift()!.bytes.length
  }

  /** `PIECE_BYTES` at most, or what one write had. Undefined: no write that is kept has begun at that offset. */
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

  /** Lets go of all that ends up to that offset. */
  drop(offset: number): void {
    this.#joined = undefined
    while (this.#pieces[0]?.next <= offset) this.#bytes -= this.#pieces.shift()!.bytes.length
  }
}
