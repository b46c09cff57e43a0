// @ts-check
import { NodeFileSystem } from '../../../core/dist/storage/node-file-system.js'

// A file system on which each write to a segment takes some milliseconds, so that any steady load keeps a writer busy.

const WRITE_MS = 5
const never = new Int32Array(new SharedArrayBuffer(4))

class SlowWrites extends NodeFileSystem {
  /** @override @param {Parameters<NodeFileSystem['open']>} args */
  open(...args) {
    const file = super.open(...args)
    if (!args[0].endsWith('.log')) return file
    for (const name of /** @type {const} */ (['write', 'writeMany'])) {
      const write = file[name]
      /** @param {unknown[]} parts */
      file[name] = (...parts) => {
        Atomics.wait(never, 0, 0, WRITE_MS)
        Reflect.apply(write, file, parts)
      }
    }
    return file
  }
}

export default () => new SlowWrites()
