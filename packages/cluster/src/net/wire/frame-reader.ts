// Splits a socket's bytes into frames: a four-byte little-endian length, then that many bytes, which are UTF-8 in the text protocol.

const LENGTH_BYTES = 4

/** The longest request. A greater length begins no request, which leaves room for another protocol on the same port. */
export const REQUEST_BYTES_MAX = 65_536

const EMPTY = Buffer.alloc(0)
/** A body that is put together ends at a multiple of this, so that batches which stand last in it are used where they are. */
const END_ALIGNMENT = 8

export function frameOf(text: string, payload: Uint8Array = EMPTY): Buffer {
  const textBytes = Buffer.byteLength(text)
  const frame = Buffer.allocUnsafe(LENGTH_BYTES + textBytes + payload.length)
  frame.writeUInt32LE(textBytes + payload.length)
  frame.write(text, LENGTH_BYTES)
  frame.set(payload, LENGTH_BYTES + textBytes)
  return frame
}

/**
 * Cuts what a socket delivers into the bodies of frames. A body that came in one chunk is a view of it; one that came in
 * several is put together, once.
 */
export class FrameReader {
  /** May be changed between two frames. */
  bytesMax: number
  #chunk: Buffer = EMPTY
  #position = 0
  /** The length of the frame that is being read, given how many of its bytes are known. */
  #length = 0
  #lengthBytes = 0
  #body: Buffer | undefined
  #bodyBytes = 0
  #skipBytes = 0

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax
  }

  /** Only after `next` has returned undefined. */
  add(chunk: Buffer): void {
    this.#chunk = chunk
    this.#position = 0
  }

  /** Bytes of a refused body that are still to come. `next` passes over them. */
  get skipBytes(): number {
    return this.#skipBytes
  }

  /** Whether a frame has begun, and is not whole yet. */
  get isInsideFrame(): boolean {
    return this.#lengthBytes > 0
  }

  /** Whether all of the last chunk was dealt with. */
  protected get isChunkUsed(): boolean {
    return this.#position === this.#chunk.length
  }

  /** The next body; 'refused' where its length is 0 or too great; undefined where more bytes are needed. */
  next(): Buffer | 'refused' | undefined {
    const chunk = this.#chunk
    const skipped = Math.min(this.#skipBytes, chunk.length - this.#position)
    this.#skipBytes -= skipped
    this.#position += skipped
    while (this.#lengthBytes < LENGTH_BYTES) {
      if (this.#position === chunk.length) return undefined
      this.#length += chunk[this.#position++] * 256 ** this.#lengthBytes++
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
