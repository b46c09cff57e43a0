import { assert } from '@walrus-log/core'
import {
  type Boundaries,
  countNewlines,
  END_MARK,
  type InputProblem,
  NEWLINE,
  skipSpace,
} from '../boundaries/boundaries.js'

/** A run of complete records, as raw source bytes. */
export interface Chunk {
  kind: 'chunk'
  /** The records are in `[0, length)`. The array owns its buffer, so it can be transferred to another thread. */
  bytes: Uint8Array<ArrayBuffer>
  length: number
  /** The start and end positions of the records. Undefined if newlines delimit the records. */
  spans: Uint32Array<ArrayBuffer> | undefined
  /** The number of source bytes that the chunk accounts for. */
  sourceBytes: number
  /** Whether the chunk's last record is at the end of the source and has no newline. */
  endsWithinLine: boolean
}

/** A part of the source that was rejected before parsing. */
export interface RejectedSpan {
  kind: 'refusal'
  reason: string
  /** The line on which the rejected part begins, counted from 0 at the end of the previous chunk. */
  line: number
  newlines: number
  sourceBytes: number
}

export type SourceCut = Chunk | RejectedSpan

export interface ChunkCutterOptions {
  boundaries: Boundaries
  /** The length of the source's header, which contains no records. The first chunk includes all of it. */
  headBytes?: number
  /** Bytes before the source's start, which the first cut accounts for. */
  skippedBytes?: number | undefined
  /** The size of a buffer. A buffer grows if a single record is larger. */
  chunkBytes: number
  /** A record that does not end within this many bytes is refused. */
  recordBytesMax: number
  /** Returns a buffer of `chunkBytes`, which may be recycled. */
  allocate(): Uint8Array<ArrayBuffer>
}

const BYTE_ORDER_MARK = [0xef, 0xbb, 0xbf]

/**
 * Cuts a source into chunks at record boundaries. The caller reads directly into `space()`, reports the length with `filled(n)`, and
 * collects chunks with `cut()`. Only an incomplete last record is copied, to the front of the next buffer. It holds one buffer, however
 * large the source is.
 *
 * Invariants: boundaryBytes <= lengthBytes <= buffer.length; while a record is being skipped, lengthBytes = 0 after every call.
 */
export class ChunkCutter {
  readonly #options: ChunkCutterOptions
  readonly #boundaries: Boundaries
  #buffer: Uint8Array<ArrayBuffer>
  #lengthBytes = 0
  /** End of the last complete record in the buffer. */
  #boundaryBytes = 0
  /** Source bytes that were dropped and are not yet accounted for in a cut: a byte order mark, or a skipped record. */
  #goneBytes: number
  #isAtStart = true
  /** Header bytes at the start of the buffer. */
  #headBytes: number
  #skipped: { line: number; newlines: number } | undefined
  readonly #refusals: RejectedSpan[] = []
  #isOver = false

  constructor(options: ChunkCutterOptions) {
    this.#options = options
    this.#boundaries = options.boundaries
    this.#headBytes = options.headBytes ?? 0
    this.#goneBytes = options.skippedBytes ?? 0
    this.#buffer = options.allocate()
  }

  /** True once the rest of the source cannot be ingested. `filled` then only counts bytes. */
  get isOver(): boolean {
    return this.#isOver
  }

  /** The space for the next read. Never empty. */
  space(): Uint8Array<ArrayBuffer> {
    if (this.#lengthBytes === this.#buffer.length) this.#makeSpace()
    return this.#buffer.subarray(this.#lengthBytes)
  }

  filled(bytesRead: number): void {
    assert(bytesRead <= this.#buffer.length - this.#lengthBytes, 'the bytes read fit into the space')
    if (this.#isOver) {
      this.#goneBytes += bytesRead
      return
    }
    const from = this.#isAtStart ? 0 : this.#lengthBytes
    this.#lengthBytes += bytesRead
    if (this.#isAtStart && !this.#hasBegun(bytesRead === 0)) return
    this.#scan(from)
  }

  /** Returns the next cut, if any. Waits for a full buffer unless `isStarved` is set. */
  cut(isStarved: boolean): SourceCut | undefined {
    if (this.#refusals.length > 0) return this.#refusals.shift()
    if (this.#boundaryBytes === 0) return undefined
    const isFull = this.#lengthBytes === this.#buffer.length || this.#boundaries.problem !== undefined
    if (!isFull && !isStarved) return undefined
    const chunk = this.#takeChunk()
    this.#refuseProblem()
    return chunk
  }

  /**
   * Returns the remaining cuts at the end of the source. The last record goes into the same chunk whether or not it ends with a newline, so
   * that its partition does not change if the file grows later.
   */
  finish(): SourceCut[] {
    if (this.#isAtStart) this.filled(0)
    let endsWithinLine = false
    if (this.#buffer[this.#lengthBytes - 1] === END_MARK && this.#lengthBytes > this.#boundaryBytes) {
      this.#lengthBytes--
      this.#goneBytes++
    }
    if (this.#skipped) {
      this.#endSkip()
    } else if (!this.#isOver && this.#boundaries.finish(this.#buffer, this.#lengthBytes)) {
      this.#boundaryBytes = this.#lengthBytes
      endsWithinLine = this.#buffer[this.#lengthBytes - 1] !== NEWLINE
    } else if (!this.#isOver) {
      this.#boundaryBytes = this.#boundaries.problem?.position ?? this.#lengthBytes
      if (this.#boundaryBytes === 0) this.#refuseProblem()
    }
    const cuts: SourceCut[] = []
    for (let cut = this.cut(true); cut; cut = this.cut(true)) cuts.push(cut)
    const last = cuts.at(-1)
    if (last?.kind === 'chunk') last.endsWithinLine = endsWithinLine
    this.#isOver = true
    return cuts
  }

  /** Call this if the source ended early. Returns the complete records, and a refusal for the missing part. */
  breakOff(reason: string): SourceCut[] {
    if (this.#isAtStart) this.filled(0)
    if (this.#skipped) this.#endSkip()
    const cuts: SourceCut[] = []
    for (let cut = this.cut(true); cut; cut = this.cut(true)) cuts.push(cut)
    this.#refuseProblem({ position: 0, reason })
    return [...cuts, ...this.#refusals.splice(0)]
  }

  #scan(from: number): void {
    let start = from
    if (this.#skipped) {
      const end = this.#boundaries.next(this.#buffer, 0, this.#lengthBytes)
      const goneBytes = end === -1 ? this.#lengthBytes : end
      this.#skipped.newlines += countNewlines(this.#buffer, 0, goneBytes)
      this.#drop(goneBytes)
      if (end === -1) return
      this.#endSkip()
      start = 0
    }
    if (this.#lengthBytes < this.#headBytes) return
    const end = this.#boundaries.last(this.#buffer, Math.max(start, this.#headBytes), this.#lengthBytes)
    this.#boundaryBytes = Math.max(this.#boundaryBytes, this.#headBytes, end)
    if (this.#boundaryBytes > 0) return
    this.#refuseProblem()
    if (this.#lengthBytes === this.#buffer.length && this.#grownBytes(this.#lengthBytes) <= this.#lengthBytes)
      this.#giveUp()
  }

  /** Handles an unfinished record that fills the largest allowed buffer. Its real end may have been missed, as after an unclosed quote. */
  #giveUp(): void {
    const end = this.#boundaries.giveUp()
    if (end === undefined) return
    this.#boundaryBytes = Math.max(end, this.#boundaries.last(this.#buffer, end, this.#lengthBytes))
  }

  #takeChunk(): Chunk {
    const { chunkBytes, allocate } = this.#options
    const bytes = this.#buffer
    const length = this.#boundaryBytes
    const rest = bytes.subarray(length, this.#lengthBytes)
    this.#buffer =
      rest.length < chunkBytes ? allocate() : new Uint8Array(Math.max(rest.length + 1, this.#grownBytes(rest.length)))
    this.#buffer.set(rest)
    this.#lengthBytes = rest.length
    this.#boundaryBytes = 0
    this.#headBytes = 0
    this.#boundaries.rebase(length)
    const sourceBytes = length + this.#goneBytes
    this.#goneBytes = 0
    return { kind: 'chunk', bytes, length, spans: this.#boundaries.takeSpans(), sourceBytes, endsWithinLine: false }
  }

  /** Grows a buffer that a single unfinished record has filled, or starts to skip that record. */
  #makeSpace(): void {
    assert(this.#boundaryBytes === 0, 'a full buffer is cut before more is read')
    const grownBytes = this.#grownBytes(this.#buffer.length)
    if (grownBytes <= this.#buffer.length) {
      const position = skipSpace(this.#buffer, 0, this.#lengthBytes)
      this.#skipped = {
        line: countNewlines(this.#buffer, 0, position),
        newlines: countNewlines(this.#buffer, 0, this.#lengthBytes),
      }
      this.#drop(this.#lengthBytes)
      return
    }
    const larger = new Uint8Array(grownBytes)
    larger.set(this.#buffer)
    this.#buffer = larger
  }

  #grownBytes(bytes: number): number {
    return Math.min(bytes * 2, this.#options.recordBytesMax + this.#options.chunkBytes)
  }

  #endSkip(): void {
    const { line, newlines } = this.#skipped!
    this.#skipped = undefined
    this.#refuse(
      `the record has not ended within ${this.#options.recordBytesMax} bytes, which is the size limit`,
      line,
      newlines,
    )
  }

  #drop(bytes: number): void {
    this.#buffer.copyWithin(0, bytes, this.#lengthBytes)
    this.#lengthBytes -= bytes
    this.#goneBytes += bytes
    this.#boundaries.rebase(bytes)
  }

  #refuse(reason: string, line: number, newlines: number): void {
    this.#refusals.push({ kind: 'refusal', reason, line, newlines, sourceBytes: this.#goneBytes })
    this.#goneBytes = 0
  }

  /** Rejects the rest of the source. Call once everything before the problem has been cut. */
  #refuseProblem(problem: InputProblem | undefined = this.#boundaries.problem): void {
    if (!problem || this.#isOver) return
    const newlines = countNewlines(this.#buffer, 0, this.#lengthBytes)
    this.#goneBytes += this.#lengthBytes
    this.#lengthBytes = 0
    this.#isOver = true
    this.#refuse(problem.reason, 0, newlines)
  }

  /** Strips a byte order mark. Returns false while there are too few bytes to decide. */
  #hasBegun(isEnd: boolean): boolean {
    const bytes = this.#buffer
    if (this.#lengthBytes < BYTE_ORDER_MARK.length && !isEnd) return false
    this.#isAtStart = false
    if (this.#lengthBytes >= 3 && BYTE_ORDER_MARK.every((byte, index) => bytes[index] === byte)) {
      bytes.copyWithin(0, BYTE_ORDER_MARK.length, this.#lengthBytes)
      this.#lengthBytes -= BYTE_ORDER_MARK.length
      this.#goneBytes += BYTE_ORDER_MARK.length
    }
    return true
  }
}
