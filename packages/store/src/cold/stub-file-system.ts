import { type FileSystem, type OpenFile, type Stub, stubIn } from '@walrus-log/core'
import type { BlockSource } from './blocks.js'
import { Lookahead } from './lookahead.js'
import { type StubContext, StubFile } from './stub-file.js'

/** The files that a stub may replace. */
const SEGMENT_FILE = /\d{20}\.(log|index|producers|gaps)$/

/** A file system that presents each stub as the file it replaces, and passes everything else through. Used by one thread. */
export class StubFileSystem implements FileSystem {
  readonly local: FileSystem
  readonly #fs: FileSystem
  readonly #context: StubContext

  /** Without a `source`, reads that need the store throw `COLD_READ`. */
  constructor(fs: FileSystem, source: BlockSource | undefined) {
    this.#fs = fs
    this.#context = { fs, source, lookahead: new Lookahead(fs) }
    this.local = source === undefined ? this : new StubFileSystem(fs, undefined)
  }

  get raw(): FileSystem {
    return this.#fs
  }

  open(path: string, mode: 'read' | 'write' | 'create'): OpenFile {
    const file = this.#fs.open(path, mode)
    if (mode === 'create' || !SEGMENT_FILE.test(path)) return file
    let stub: Stub | undefined
    try {
      stub = stubIn(file, path)
    } catch (error) {
      file.close()
      throw error
    }
    if (stub === undefined) return file
    file.close()
    return new StubFile(this.#context, path, stub)
  }

  list(directory: string): string[] {
    return this.#fs.list(directory)
  }

  makeDirectory(directory: string): void {
    this.#fs.makeDirectory(directory)
  }

  syncDirectory(directory: string): void {
    this.#fs.syncDirectory(directory)
  }

  rename(from: string, to: string): void {
    this.#fs.rename(from, to)
  }

  remove(path: string): void {
    this.#fs.remove(path)
  }

  removeTree(directory: string): void {
    this.#fs.removeTree(directory)
  }

  exists(path: string): boolean {
    return this.#fs.exists(path)
  }
}
