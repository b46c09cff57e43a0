// The real file system, except that it kills a store thread at its next disk access once the file named by the URL's `crash` parameter
// exists.

import { existsSync, rmSync } from 'node:fs'
import { workerData } from 'node:worker_threads'
import { NodeFileSystem } from '../../../core/dist/storage/node-file-system.js'

const crash = /** @type {string} */ (new URL(import.meta.url).searchParams.get('crash'))

class CrashingFileSystem extends NodeFileSystem {
  /** @override @param {string} name */
  exists(name) {
    if (workerData?.data?.signals !== undefined && existsSync(crash)) {
      rmSync(crash)
      process.exit(7)
    }
    return super.exists(name)
  }

  /** @override @param {string} directory */
  list(directory) {
    this.exists(directory)
    return super.list(directory)
  }
}

export default () => new CrashingFileSystem()
