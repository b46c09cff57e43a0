// Failures that belong to one process, while the disk works for the others.

import type { FileSystem } from '@walrus-log/core'

/** The process has used up its file descriptors, or may no longer change the log's files. Its open files keep working. */
export type Ailment = 'EMFILE' | 'EACCES'

export const systemError = (code: Ailment, file: string): Error =>
  Object.assign(new Error(`${code}: the process cannot use ${file}`), { code, path: file })

/** `ailment` returns that of the calling process. */
export function ailingDisk(disk: FileSystem, ailment: () => Ailment | undefined): FileSystem {
  const failing =
    <Rest extends unknown[], Result>(codes: Ailment[], call: (file: string, ...rest: Rest) => Result) =>
    (file: string, ...rest: Rest): Result => {
      const code = ailment()
      if (code !== undefined && codes.includes(code)) throw systemError(code, file)
      return call.call(disk, file, ...rest)
    }
  const [toRead, toWrite] = [failing(['EMFILE'], disk.open), failing(['EMFILE', 'EACCES'], disk.open)]
  return {
    open: (file, mode) => (mode === 'read' ? toRead : toWrite)(file, mode),
    list: failing(['EMFILE'], disk.list),
    makeDirectory: failing(['EMFILE'], disk.makeDirectory),
    makeUnsyncedDirectory: failing(['EACCES'], disk.makeUnsyncedDirectory!),
    syncDirectory: failing(['EMFILE'], disk.syncDirectory),
    rename: failing(['EACCES'], disk.rename),
    remove: failing(['EACCES'], disk.remove),
    removeTree: failing(['EMFILE', 'EACCES'], disk.removeTree),
    exists: (file) => disk.exists(file),
  }
}
