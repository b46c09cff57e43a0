import fs from 'node:fs'
import path from 'node:path'
import { NodeFileSystem } from '../../../core/dist/storage/node-file-system.js'

// A disk that has no room for a topic's history while the file `full` is in the log's directory. Records still fit into their segments.

class FullForHistory extends NodeFileSystem {
  /** @override @type {NodeFileSystem['open']} */
  open(file, mode) {
    const isHistory = mode === 'create' && path.basename(file).startsWith('history.json')
    if (isHistory && fs.existsSync(path.join(file, '../../../full')))
      throw Object.assign(new Error('no room'), { code: 'ENOSPC' })
    return super.open(file, mode)
  }
}

export default () => new FullForHistory()
