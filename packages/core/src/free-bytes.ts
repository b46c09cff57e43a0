import { types } from 'node:util'
import { isUint8Array } from './realms.js'

/** The minimum size to free, which is the size of a socket read. Shorter values may share their buffer with other values. */
const BYTES_MIN = 64 * 1024
/** The minimum size to free if the buffer is known to be unshared. Smaller buffers are cheaper to leave to the garbage collector. */
const OWN_BYTES_MIN = 8 * 1024
/** How far into their buffer the bytes may start. A message header may precede them. */
const HEAD_BYTES_MAX = 4096

/** Buffers that the OS is still reading. */
const held = new WeakMap<ArrayBufferLike, { holds: number; isFreed: boolean }>()

/** Defers `freeBytes` for this buffer until the returned function is called. Use it while a socket is still writing the bytes. */
export function holdBytes({ buffer }: Uint8Array): () => void {
  const hold = held.get(buffer) ?? { holds: 0, isFreed: false }
  hold.holds++
  held.set(buffer, hold)
  return () => {
    if (--hold.holds > 0) return
    held.delete(buffer)
    if (hold.isFreed) free(buffer as ArrayBuffer)
  }
}

/**
 * Immediately frees the buffer of a large byte array, provided that the array extends to the buffer's end. This empties all views of the
 * buffer, so only the last user of the bytes may call it. Other values are ignored. If buffers were not freed, a thread with a small heap
 * would need a full garbage collection and fresh pages for every 10 MiB that it handles.
 */
export function freeBytes(bytes: unknown): void {
  if (!isUint8Array(bytes) || bytes.length < BYTES_MIN) return
  const { buffer, byteOffset, length } = bytes
  if (!types.isArrayBuffer(buffer) || byteOffset > HEAD_BYTES_MAX || byteOffset + length < buffer.byteLength) return
  free(buffer)
}

/** Like `freeBytes`, but also for smaller arrays. The array must span its entire buffer, and no other view may exist. */
export function freeOwnBytes({ buffer, length }: Uint8Array): void {
  if (length >= OWN_BYTES_MIN && types.isArrayBuffer(buffer) && length === buffer.byteLength) free(buffer)
}

function free(buffer: ArrayBuffer): void {
  const hold = held.get(buffer)
  if (hold === undefined) buffer.transfer(0)
  else hold.isFreed = true
}
