import { viewOf } from './kafka-batch.js'

/** The size that the buffer keeps between uses: enough for the input and output of a batch of the default maximum size. */
const KEPT_BYTES = 4 * 1024 * 1024
/** Up to this length, a loop is faster than `copyWithin`. */
const LOOP_BYTES_MAX = 48
/** The copy loop may read and write this many extra bytes. */
const OVERRUN_BYTES = 8

/**
 * A thread's transcoding buffer. Input and output share it, because `copyWithin` is the only way to copy without creating a view per
 * record. All use is synchronous, so one buffer is enough.
 */
class Workspace {
  bytes = new Uint8Array(0)
  view = viewOf(this.bytes)

  /** The size up to which `reserve` does nothing. */
  get capacity(): number {
    return this.bytes.length - OVERRUN_BYTES
  }

  /** Grows to at least `size`, and keeps the first `usedBytes`. Replaces `bytes` and `view` if it grows. */
  reserve(size: number, usedBytes: number): void {
    if (size <= this.capacity) return
    const bytes = new Uint8Array(Math.max(Math.ceil(size * 1.5), KEPT_BYTES))
    bytes.set(this.bytes.subarray(0, usedBytes))
    this.bytes = bytes
    this.view = viewOf(bytes)
  }

  /** Releases a buffer that grew for an unusually large batch. Existing views stay valid. */
  release(): void {
    if (this.bytes.length <= KEPT_BYTES) return
    this.bytes = new Uint8Array(0)
    this.view = viewOf(this.bytes)
  }

  /**
   * Copies a long `source` into the workspace, and returns the end position. `fill` calls `memcpy`, whereas `set` reads shared memory word
   * by word, or byte by byte if source and target are aligned differently.
   */
  put(to: number, source: Uint8Array): number {
    Buffer.from(this.bytes.buffer, to, source.length).fill(source)
    return to + source.length
  }

  /** Copies `length` bytes, and may overwrite `OVERRUN_BYTES` after them. Returns the end position. */
  copy(from: number, to: number, length: number): number {
    if (length > LOOP_BYTES_MAX) this.bytes.copyWithin(to, from, from + length)
    else copyWords(this.view, from, to, length)
    return to + length
  }
}

function copyWords(view: DataView, from: number, to: number, length: number): void {
  for (let at = 0; at < length; at += 8) {
    view.setInt32(to + at, view.getInt32(from + at, true), true)
    view.setInt32(to + at + 4, view.getInt32(from + at + 4, true), true)
  }
}

export const workspace = new Workspace()
