import { existsSync } from 'node:fs'
import { createRequire } from 'node:module'
import { setExtractor } from './packr.js'

let isWanted = true

/**
 * Loads msgpackr's native addon, which decodes strings faster. It costs 1 MB per thread, so only reading threads load it. The platform's
 * package is required directly, because npm warns about the install script of `msgpackr-extract`.
 */
export function unpackNatively(): void {
  if (!isWanted) return
  isWanted = false
  const { platform, arch } = process
  try {
    const library = platform === 'win32' ? '' : existsSync('/etc/alpine-release') ? '.musl' : '.glibc'
    const file = `@msgpackr-extract/msgpackr-extract-${platform}-${arch}/node.napi${library}.node`
    setExtractor(createRequire(import.meta.url)(file).extractStrings)
  } catch {
    // There is no addon for this platform, or the permission model forbids it.
  }
}
