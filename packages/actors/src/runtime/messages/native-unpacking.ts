import { existsSync } from 'node:fs'
import { createRequire } from 'node:module'
import { setExtractor } from './packr.js'

/** Node 20 copies memory that threads share before a native part may read it. */
const NODE_MIN = 22

let isWanted = true

/**
 * msgpackr has a native part that reads texts in two thirds of the time, and takes each thread 1 MB: it is loaded by threads that read. It is in
 * a package for each platform. They are asked for without `msgpackr-extract`, which would choose one, because npm warns of its install script.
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
    // There is none for this machine, or the permission model forbids it.
  }
}
