/** @type {ArrayBufferLike | undefined} */
let last

/**
 * Leaves the loop at the first record. Returns whether its memory is that of the last call, and with `args` also its bytes.
 *
 * @param {Iterable<Iterable<{ bytes: Uint8Array }>>} batches
 * @param {{ args: boolean }} info
 */
export default function first(batches, { args }) {
  for (const [{ bytes }] of batches) {
    const isReused = bytes.buffer === last
    last = bytes.buffer
    return { isReused, views: new Map(args ? [['first', bytes]] : []) }
  }
  return undefined
}
