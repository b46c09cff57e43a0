import { types } from 'node:util'
import { isUint8Array } from './realms.js'

/** What a socket reads at once. Anything shorter may share its memory with other values. */
const BYTES_MIN = 64 * 1024
/** Where memory is known not to be shared. Fewer bytes cost the garbage collector less than this does. */
const OWN_BYTES_MIN = 8 * 1024
/** The head of a message may stand before the bytes. */
const HEAD_BYTES_MAX = 4096

let nowhere: InstanceType<typeof MessageChannel>['port1'] | undefined
/** Memory that the system still reads. */
const held = new WeakMap<ArrayBufferLike, { holds: number; isFreed: boolean }>()

/**
 * Until the returned function is called, `freeBytes` leaves this memory alone; it is made up for then. For bytes that a
 * socket is still writing.
 */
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
 * Gives the memory of many bytes back at once, if they fill it to its end; views of it are empty from then on. Does nothing with any other
 * value. For the last user of bytes that pass through a thread: left to the garbage collector, each 10 MiB of them would cost a
 * thread with a small heap a full collection, and be new pages.
 */
export function freeBytes(bytes: unknown): void {
  if (!isUint8Array(bytes) || bytes.length < BYTES_MIN) return
  const { buffer, byteOffset, length } = bytes
  if (!types.isArrayBuffer(buffer) || byteOffset > HEAD_BYTES_MAX || byteOffset + length < buffer.byteLength) return
  free(buffer)
}

/** The same for fewer bytes too, where they are all of their memory, and the caller knows that no other view of it exists. */
export function freeOwnBytes({ buffer, length }: Uint8Array): void {
  if (length >= OWN_BYTES_MIN && types.isArrayBuffer(buffer) && length === buffer.byteLength) free(buffer)
}

function free(buffer: ArrayBuffer): void {
  const hold = held.get(buffer)
  if (hold !== undefined) {
    hold.isFreed = true
    return
  }
  // Node 20 has no `ArrayBuffer.prototype.transfer`. A closed port takes the memory away too, and drops it.
  if (nowhere === undefined) {
    nowhere = new MessageChannel().port1
    nowhere.close()
  }
  nowhere.postMessage(undefined, [buffer])
}
