import fs from 'node:fs'
import { FILE_MODE, fileIdOf, giveToFileOwner, systemErrorCode, tryLockFile } from '@walrus-log/core'

const WHOLE_FILE = { start: 0, length: 0 }

/** A kernel lock that any number of processes hold on one file. It shows that at least one of them is alive, even if it is frozen. */
export class SharedFileLock {
  #held: { descriptor: number; id: string | undefined } | undefined

  /** Takes the lock exclusively for a moment, so only one process at a time may ask. */
  static isHeld(file: string): boolean {
    let descriptor: number | undefined
    try {
      descriptor = fs.openSync(file, 'r+')
      return !tryLockFile(descriptor)
    } catch (error) {
      // A file that root has left must not keep the log's own user out.
      if (['ENOENT', 'EACCES'].includes(systemErrorCode(error))) return false
      throw error
    } finally {
      if (descriptor !== undefined) fs.closeSync(descriptor)
    }
  }

  /** Moves the lock to `file`, which it creates if needed. After a failure it holds none. */
  hold(file: string | undefined): void {
    if (file !== undefined && this.#held?.id !== undefined && this.#held.id === fileIdOf(file)) return
    this.#release()
    if (file === undefined) return
    try {
      this.#held = {
        descriptor: fs.openSync(file, fs.constants.O_RDONLY | fs.constants.O_CREAT, FILE_MODE),
        id: fileIdOf(file),
      }
      giveToFileOwner(file)
      if (!tryLockFile(this.#held.descriptor, WHOLE_FILE)) this.#release()
    } catch {
      this.#release()
    }
  }

  #release(): void {
    if (this.#held !== undefined) fs.closeSync(this.#held.descriptor)
    this.#held = undefined
  }
}
