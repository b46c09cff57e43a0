import { createRequire } from 'node:module'

let library: typeof import('@node-rs/crc32') | undefined

/** Loads the library on first use, because a static import would slow down the listener's start. */
export function crc32c(bytes: Uint8Array): number {
  library ??= createRequire(import.meta.url)('@node-rs/crc32') as typeof import('@node-rs/crc32')
  return library.crc32c(bytes)
}
