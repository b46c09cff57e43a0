import { createRequire } from 'node:module'

let library: typeof import('@node-rs/crc32') | undefined

/** Loads the library on first use. A static import would delay the listener's start by 24 ms; `require` takes 6 ms. */
export function crc32c(bytes: Uint8Array): number {
  library ??= createRequire(import.meta.url)('@node-rs/crc32') as typeof import('@node-rs/crc32')
  return library.crc32c(bytes)
}
