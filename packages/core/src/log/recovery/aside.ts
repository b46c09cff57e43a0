import path from 'node:path'
import { copyFile } from '../../storage/copy-file.js'
import type { FileSystem } from '../../storage/file-system.js'
import { removeQuietly } from '../../storage/publish-file.js'

/** Preserves damaged files under the suffix `.damaged-<time>`, and lists them in `files`. */
export class Aside {
  readonly files: string[] = []
  readonly #fs: FileSystem
  readonly #directory: string
  readonly #suffix: string

  constructor(fs: FileSystem, directory: string, nowMs: number) {
    this.#fs = fs
    this.#directory = directory
    this.#suffix = freeSuffix(fs.list(directory), nowMs)
  }

  /** Makes a durable copy of the file, unless it is missing or was already copied. */
  copy(fileName: string): void {
    const from = path.join(this.#directory, fileName)
    const to = from + this.#suffix
    if (!this.#fs.exists(from) || this.files.includes(to)) return
    try {
      copyFile(this.#fs, from, to)
    } catch (error) {
      // Remove the partial copy, which is useless and may have taken up the last free space.
      removeQuietly(this.#fs, to)
      throw error
    }
    this.#fs.syncDirectory(this.#directory)
    this.files.push(to)
  }

  move(fileName: string): void {
    const from = path.join(this.#directory, fileName)
    const to = from + this.#suffix
    if (!this.#fs.exists(from)) return
    this.#fs.rename(from, to)
    if (!this.files.includes(to)) this.files.push(to)
  }
}

/** Picks an unused suffix, so that an earlier copy is never overwritten, even if the clock is wrong. */
function freeSuffix(names: readonly string[], nowMs: number): string {
  for (let ms = nowMs; ; ms++) {
    const suffix = `.damaged-${ms}`
    if (!names.some((name) => name.endsWith(suffix))) return suffix
  }
}
