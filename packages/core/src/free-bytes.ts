/** What a socket reads at once. Anything shorter may share its memory with other values. */
const BYTES_MIN = 64 * 1024
/** The head of a message may stand before the bytes. */
const HEAD_BYTES_MAX = 4096

let nowhere: InstanceType<typeof MessageChannel>['port1'] | undefined
/** Memory that the system still reads. */
const held = new WeakMap<ArrayBufferLike, { holds: number; freed?: Uint8Array }>()

/** Until the returned function is called, `freeBytes` leaves this memory alone; it is made up for then. For bytes that a socket has in hand. */
export function holdBytes({ buffer }: Uint8Array): () => void {
  const hold = held.get(buffer) ?? { holds: 0 }
  hold.holds++
  held.set(buffer, hold)
  return () => {
    if (--hold.holds > 0) return
    held.delete(buffer)
    freeBytes(hold.freed)
  }
}

/**
 * Gives the memory of many bytes back at once, if they fill it to its end; views of it are empty from then on. Does nothing with any other
 * value. For whoever has the last use of bytes that pass through a thread: left to the garbage collector, each 64 MiB of them would cost a
 * full collection, and be new pages.
 */
export function freeBytes(bytes: unknown): void {
  if (!(bytes instanceof Uint8Array) || bytes.length < BYTES_MIN) return
  const { buffer, byteOffset, length } = bytes
  if (!(buffer instanceof ArrayBuffer) || byteOffset > HEAD_BYTES_MAX || byteOffset + length < buffer.byteLength) return
  const hold = held.get(buffer)
  if (hold !== undefined) {
    hold.freed = bytes
    return
  }
  // Node 20 has no `ArrayBuffer.prototype.transfer`. A closed port takes the memory away too, and drops it.
  if (nowhere === undefined) {
    nowhere = new MessageChannel().port1
    nowhere.close()
  }
  nowhere.postMessage(undefined, [buffer])
}
