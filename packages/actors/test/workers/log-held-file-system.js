import fs from 'node:fs'
import path from 'node:path'
import { NodeFileSystem } from '../../../core/dist/storage/node-file-system.js'

const PAUSE = new Int32Array(new SharedArrayBuffer(4))

/**
 * The real file system, except that listing a partition's directory blocks while a file `hold` exists in the log's directory. A blocked
 * caller creates a file `held`.
 */
class HeldFileSystem extends NodeFileSystem {
  /** @override @param {string} directory @returns {string[]} */
  list(directory) {
    if (path.basename(directory) === '0') {
      const root = path.join(directory, '../../..')
      while (fs.existsSync(path.join(root, 'hold'))) {
        fs.writeFileSync(path.join(root, 'held'), '')
        Atomics.wait(PAUSE, 0, 0, 5)
      }
    }
    return super.list(directory)
  }
}

export default () => new HeldFileSystem()
