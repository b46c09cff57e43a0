// Splits a socket's bytes into frames: a four-byte little-endian length, then that many bytes, which are UTF-8 in the text protocol.

import { noteCopy } from '@walrus-log/actors/internal/runtime/copies.js'

const LENGTH_BYTES = 4

/** The maximum length of a request. Greater lengths are invalid, so they can be used to identify another protocol on the same port. */
export const REQUEST_BYTES_MAX = 65_536

const EMPTY = Buffer.alloc(0)
/** A reassembled body ends at a multiple of this, so that its trailing batches are aligned and need no copy. */
const END_ALIGNMENT = 8
/** Smaller chunks come with enough objects to start young collections, so their threads need not load `node:v8`. */
const LARGE_CHUNK_BYTES = 2 * 1024

export function frameOf(text: string, payload: Uint8Array = EMPTY): Buffer {
  const textBytes = Buffer.byteLength(text)
  const frame = Buffer.allocUnsafe(LENGTH_BYTES + textBytes + payload.length)
  frame.writeUInt32LE(textBytes + payload.length)
  frame.write(text, LENGTH_BYTES)
  frame.set(payload, LENGTH_BYTES + textBytes)
  return frame
}

/** Splits a socket's chunks into frame bodies. A body within one chunk is a view of that chunk. A body that spans several is copied once. */
export class FrameReader {
  /** May be changed between frames. */
  bytesMax: number
  #chunk: Buffer = EMPTY
  #position = 0
  /** The length of the current frame, accumulated from its first `#lengthBytes` bytes. */
  #length = 0
  #lengthBytes = 0
  #body: Buffer | undefined
  #bodyBytes = 0
  #skipBytes = 0

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax
  }

  /** Call only after `next` has returned undefined. */
  add(chunk: Buffer): void {
    if (chunk.length >= LARGE_CHUNK_BYTES) noteCopy(chunk.length)
    this.#chunk = chunk
    this.#position = 0
  }

  /** The bytes of a refused body that have yet to arrive. `next` skips them. */
  get skipBytes(): number {
    return this.#skipBytes
  }

  /** Whether a frame has been partly received. */
  get isInsideFrame(): boolean {
    return this.#lengthBytes > 0
  }

  /** Whether the last chunk has been fully consumed. */
  protected get isChunkUsed(): boolean {
    return this.#position === this.#chunk.length
  }

  /** Returns the next body, 'refused' if its length is 0 or too large, or undefined if more bytes are needed. */
  next(): Buffer | 'refused' | undefined {
    const chunk = this.#chunk
    const skipped = Math.min(this.#skipBytes, chunk.length - this.#position)
    this.#skipBytes -= skipped
    this.#position += skipped
    while (this.#lengthBytes < LENGTH_BYTES) {
      if (this.#position === chunk.length) return undefined
      this.#length += chunk[this.#position++] * (1 << (8 * this.#lengthBytes++))
    }
    const length = this.#length
    if (length === 0 || length > this.bytesMax) {
      this.#skipBytes = length
      this.#beginFrame()
      return 'refused'
    }
    const start = this.#position
    if (this.#body === undefined && length <= chunk.length - start) {
      this.#position += length
      this.#beginFrame()
      return chunk.subarray(start, start + length)
    }
    const gap = -length & (END_ALIGNMENT - 1)
    this.#body ??= Buffer.allocUnsafeSlow(gap + length).subarray(gap)
    const body = this.#body
    const copied = chunk.copy(body, this.#bodyBytes, start)
    this.#position += copied
    this.#bodyBytes += copied
    if (this.#bodyBytes < length) return undefined
    this.#beginFrame()
    return body
  }

  #beginFrame(): void {
    this.#length = 0
    this.#lengthBytes = 0
    this.#body = undefined
    this.#bodyBytes = 0
  }
}
