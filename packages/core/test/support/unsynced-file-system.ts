import type { OpenFile } from '#core/storage/file-system.js'
import { NodeFileSystem } from '#core/storage/node-file-system.js'

/**
 * The real file system with syncs disabled, because they dominate test time and the host never loses power. Use a `SimulatedDisk` to test
 * what a log syncs and when.
 */
export class UnsyncedFileSystem extends NodeFileSystem {
  override open(file: string, mode: 'read' | 'write' | 'create'): OpenFile {
    return Object.assign(super.open(file, mode), { sync() {} })
  }

  override syncDirectory(_directory: string): void {}
}
