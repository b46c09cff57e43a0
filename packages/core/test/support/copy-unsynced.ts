import path from 'node:path'
import { listIfDirectory, readWholeFile } from '../../dist/storage/publish-file.js'
import type { SimulatedDisk } from './simulated-disk.js'

/** Copies as `cp` does: without syncing a file or a name. */
export function copyUnsynced(disk: SimulatedDisk, from: string, to: string): void {
  const names = listIfDirectory(disk, from)
  if (names === undefined) {
    const bytes = readWholeFile(disk, from)
    return disk.open(to, 'create').write(bytes, 0, bytes.length, 0)
  }
  // `makeDirectory` syncs the parent, so create the directory elsewhere.
  disk.makeDirectory('/scratch/new')
  disk.rename('/scratch/new', to)
  for (const name of names) copyUnsynced(disk, path.join(from, name), path.join(to, name))
}
