import { existsSync } from 'node:fs'
import { createRequire } from 'node:module'
import { setExtractor } from './packr.js'

/** The first Node version on which the addon helps. Earlier versions copy shared memory before an addon can read it. */
const NODE_MIN = 22

let isWanted = true

/**
 * Loads msgpackr's native addon, which decodes strings faster. It costs 1 MB per thread, so only reading threads load it. The platform's
 * package is required directly, because npm warns about the install script of `msgpackr-extract`.
 */
export function unpackNatively(): void {
  if (!isWanted) return
  isWanted = false
  const { platform, arch, versions } = process
  if (Number.parseInt(versions.node, 10) < NODE_MIN) return
  try {
    const library = platform === 'win32' ? '' : existsSync('/etc/alpine-release') ? '.musl' : '.glibc'
    const file = `@msgpackr-extract/msgpackr-extract-${platform}-${arch}/node.napi${library}.node`
    setExtractor(createRequire(import.meta.url)(file).extractStrings)
  } catch {
    // There is no addon for this platform, or the permission model forbids it.
  }
}
