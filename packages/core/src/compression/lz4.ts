import { createRequire } from 'node:module'
import { requireMemory } from '../format/wasm.js'
import type { BlockCodec } from './block-codec.js'

/** The subset of `lz4-wasm-nodejs` that we use. Each block is prefixed with its uncompressed length as a u32. */
interface Lz4 {
  compress(source: Uint8Array): Uint8Array
  decompress(stored: Uint8Array): Uint8Array
}

const LENGTH_BYTES = 4

let loaded: Lz4 | undefined

/** Loaded lazily, since most threads never need it. */
function library(): Lz4 {
  loaded ??= requireMemory(() => createRequire(import.meta.url)('lz4-wasm-nodejs') as Lz4)
  return loaded
}

export const lz4: BlockCodec = {
  compress: (source) => library().compress(source),

  decompress(stored, target) {
    // The library allocates as much as the length prefix says, so validate the prefix first.
    if (stored.length < LENGTH_BYTES) return false
    const length = new DataView(stored.buffer, stored.byteOffset, LENGTH_BYTES).getUint32(0, true)
    if (length !== target.length) return false
    // Load the library outside the `try`, because a failure to load it does not mean that the block is corrupt.
    const { decompress } = library()
    try {
      const bytes = decompress(stored)
      if (bytes.length !== target.length) return false
      target.set(bytes)
      return true
    } catch {
      return false
    }
  },
}
