import path from 'node:path'
import { copyFile } from '../../storage/copy-file.js'
import type { FileSystem } from '../../storage/file-system.js'
import { removeAgain } from '../../storage/publish-file.js'

/** Keeps files beside, under a name that ends in `.damaged-<time>`, and knows which. */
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

  /** Copies the file, if it is there and was not copied yet, and makes the copy durable. */
  copy(fileName: string): void {
    const from = path.join(this.#directory, fileName)
    const to = from + this.#suffix
    if (!this.#fs.exists(from) || this.files.includes(to)) return
    try {
      copyFile(this.#fs, from, to)
    } catch (error) {
      // A part of a file is useless, and may have taken the last room.
      removeAgain(this.#fs, to)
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

/** Nothing that was kept before is written over, whatever the clock says. */
function freeSuffix(names: readonly string[], nowMs: number): string {
  for (let ms = nowMs; ; ms++) {
    const suffix = `.damaged-${ms}`
    if (!names.some((name) => name.endsWith(suffix))) return suffix
  }
}
