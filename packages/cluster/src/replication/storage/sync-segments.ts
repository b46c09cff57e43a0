import path from 'node:path'
import { type FileSystem, segmentFileName } from '@walrus-log/core'

/**
 * Makes segments durable, one after the other, without waiting for the disk: first their names, then their bytes. `done` is called once,
 * with the first error. It goes no further when `isWanted` says no.
 */
export function syncSegments(
  { fs, directory }: { fs: FileSystem; directory: string },
  bases: readonly number[],
  isWanted: () => boolean,
  done: (error?: unknown) => void,
): void {
  const syncFrom = (place: number): void => {
    if (place === bases.length || !isWanted()) return done()
    let isLeft = false
    try {
      if (place === 0) fs.syncDirectory(directory)
      const file = fs.open(path.join(directory, segmentFileName(bases[place])), 'write')
      try {
        if (file.startSync === undefined) file.sync()
        else file.startSync((error) => (error === undefined ? syncFrom(place + 1) : done(error)))
        isLeft = file.startSync !== undefined
      } finally {
        // A sync that has begun continues without the handle.
        file.close()
      }
    } catch (error) {
      if (!isLeft) done(error)
      return
    }
    if (!isLeft) syncFrom(place + 1)
  }
  syncFrom(0)
}
