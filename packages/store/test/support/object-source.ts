import type { BlockSource } from '#store/cold/blocks.js'

/** A source without threads or a cache, for objects that are in memory. */
export function objectSource(objectOf: (key: string) => Uint8Array | undefined): BlockSource {
  return {
    read({ key, position, length }, from, target) {
      const object = objectOf(key)
      if (object === undefined || object.length < position + length) return false
      target.set(object.subarray(position + from, position + from + target.length))
      return true
    },
    drop() {},
  }
}
