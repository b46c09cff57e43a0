import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import path from 'node:path'

// Preloaded into each thread of a node. The node's disk is full while the folder named by WALRUS_TEST_FULL contains a file named after the
// node's id. If that file contains 'hangs', writes block instead.

const { WALRUS_TEST_FULL: folder, WALRUS_TEST_NODE: node } = process.env
const marker = folder && node && path.join(folder, node)
const clock = new Int32Array(new SharedArrayBuffer(4))

/** @param {string} file */
function hangs(file) {
  try {
    return fs.readFileSync(file, 'utf8') === 'hangs'
  } catch {
    return false
  }
}

for (const name of /** @type {const} */ (['writeSync', 'writevSync'])) {
  const write = /** @type {(...given: unknown[]) => number} */ (fs[name])
  Object.assign(fs, {
    [name]: (/** @type {unknown[]} */ ...given) => {
      if (Number(given[0]) <= 2 || marker === undefined) return write(...given)
      while (hangs(marker)) Atomics.wait(clock, 0, 0, 50)
      if (fs.existsSync(marker)) throw Object.assign(new Error('no space left on device'), { code: 'ENOSPC' })
      return write(...given)
    },
  })
}
syncBuiltinESMExports()
