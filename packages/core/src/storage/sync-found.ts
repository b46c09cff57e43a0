// Syncs files that another process has written, and may not have synced. Needs no right to write, except on Windows.

import path from 'node:path'
import { systemErrorCode } from '../errors.js'
import type { FileSystem } from './file-system.js'
import { listIfDirectory } from './publish-file.js'

/** Windows syncs only a file that is open for writing. */
const MODE = process.platform === 'win32' ? 'write' : 'read'

/** The errors of a read-only medium, which has nothing to sync, and of a path that this process may not sync. */
const UNSYNCABLE = ['EROFS', 'EINVAL', 'ENOTSUP', 'EACCES', 'EPERM', 'EBUSY']
/** In a tree, also the errors of a socket and of a broken link. */
const UNSYNCABLE_IN_TREE = [...UNSYNCABLE, 'ENXIO', 'EOPNOTSUPP', 'ENOENT', 'ELOOP']

function ignoring(codes: readonly string[], action: () => void): void {
  try {
    action()
  } catch (error) {
    if (!codes.includes(systemErrorCode(error))) throw error
  }
}

export function syncFoundFile(fs: FileSystem, file: string): void {
  ignoring(UNSYNCABLE, () => {
    const handle = (fs.raw ?? fs).open(file, MODE)
    try {
      handle.sync()
    } finally {
      handle.close()
    }
  })
}

export function syncFoundDirectory(fs: FileSystem, directory: string): void {
  ignoring(UNSYNCABLE, () => fs.syncDirectory(directory))
}

/** Syncs a file, or a directory and everything below it. Follows links. */
export function syncFoundTree(fs: FileSystem, root: string): void {
  ignoring(UNSYNCABLE_IN_TREE, () => {
    const names = listIfDirectory(fs, root)
    if (names === undefined) return syncFoundFile(fs, root)
    for (const name of names) syncFoundTree(fs, path.join(root, name))
    fs.syncDirectory(root)
  })
}
