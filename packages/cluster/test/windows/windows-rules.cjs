// Preloaded into each thread to imitate two Windows rules on Linux. A rename fails if its target, or a file below its source, is open. A
// locked file cannot be read through another descriptor.
const fs = require('node:fs')
const path = require('node:path')

const { renameSync, readSync } = fs
/** @type {(code: string, text: string) => Error} */
const failure = (code, text) => Object.assign(new Error(`${code}: ${text}`), { code })

/** @param {number} descriptor */
function nameOf(descriptor) {
  try {
    return fs.readlinkSync(`/proc/self/fd/${descriptor}`)
  } catch {
    return ''
  }
}

fs.renameSync = (from, to) => {
  /** @param {string} name */
  const isInTheWay = (name) => name === path.resolve(String(to)) || name.startsWith(`${path.resolve(String(from))}/`)
  if (fs.readdirSync('/proc/self/fd').map(Number).map(nameOf).some(isInTheWay))
    throw failure('EPERM', `rename '${from}'`)
  renameSync(from, to)
}

fs.readSync = (/** @type {number} */ descriptor, /** @type {unknown[]} */ ...rest) => {
  if (nameOf(descriptor).endsWith('/LOCK')) throw failure('EBUSY', 'read')
  return Reflect.apply(readSync, fs, [descriptor, ...rest])
}

require('node:module').syncBuiltinESMExports()
