import path from 'node:path'
import type { OpenFile } from '#core/storage/file-system.js'
import { UnsyncedFileSystem } from './unsynced-file-system.js'

/** Counts file system calls and bytes read. */
export class CountingFileSystem extends UnsyncedFileSystem {
  calls = 0
  bytesRead = 0
  opened = new Set<string>()

  override open(file: string, mode: 'read' | 'write' | 'create'): OpenFile {
    this.calls++
    this.opened.add(path.basename(path.dirname(file)))
    const inner = super.open(file, mode)
    const read = inner.read.bind(inner)
    inner.read = (target, offset, length, position) => {
      this.calls++
      const count = read(target, offset, length, position)
      this.bytesRead += count
      return count
    }
    return inner
  }

  override exists(file: string): boolean {
    this.calls++
    return super.exists(file)
  }

  override list(directory: string): string[] {
    this.calls++
    return super.list(directory)
  }
}
