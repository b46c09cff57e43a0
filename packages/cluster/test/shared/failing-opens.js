// A file system that cannot create segments while the file that this module's URL names holds an error code.

import { existsSync, readFileSync } from 'node:fs'
import { NodeFileSystem } from '../../../core/dist/storage/node-file-system.js'

const fault = decodeURIComponent(new URL(import.meta.url).search.slice(1))

class FailingOpens extends NodeFileSystem {
  /** @override @type {NodeFileSystem['open']} */
  open(name, mode) {
    if (mode !== 'create' || !existsSync(fault)) return super.open(name, mode)
    const code = readFileSync(fault, 'utf8')
    throw Object.assign(new Error(`${code}: open '${name}'`), { code, syscall: 'open' })
  }
}

export default () => new FailingOpens()
