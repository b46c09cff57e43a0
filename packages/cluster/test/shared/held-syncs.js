// A file system whose syncs of segments wait while the file that this module's URL names is missing.

import { existsSync } from 'node:fs'
import { NodeFileSystem } from '../../../core/dist/storage/node-file-system.js'

const release = decodeURIComponent(new URL(import.meta.url).search.slice(1))
const cell = new Int32Array(new SharedArrayBuffer(4))

class HeldSyncs extends NodeFileSystem {
  /** @override @type {NodeFileSystem['open']} */
  open(name, mode) {
    const file = super.open(name, mode)
    if (!name.endsWith('.log')) return file
    const sync = file.sync.bind(file)
    file.sync = () => {
      while (!existsSync(release)) Atomics.wait(cell, 0, 0, 5)
      sync()
    }
    return file
  }
}

export default () => new HeldSyncs()
