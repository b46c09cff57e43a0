// A log reaches its files by their paths. If its directory is deleted while it is open, and another log is created there, those paths lead
// to files that its lock does not cover. Their names are even the same, so it would overwrite, truncate and remove the other log's segments.

import { fileIdOf } from './directory-lock.js'
import type { FileSystem, OpenFile, OpenStub } from './file-system.js'

/** The directory that a log has locked. */
export interface Home {
  readonly directory: string
  /** Its `fileIdOf` at that time. */
  readonly id: string | undefined
}

export const homeAt = (directory: string): Home => ({ directory, id: fileIdOf(directory) })

/** An id whose numbers are below 2^53, so that no other id is rounded to it. */
const SHORT_ID = /^\d{1,15}:\d{1,15}$/

/** Whether the path now leads to another directory. If it leads to none, the calls that use it fail by themselves. */
export function isReplaced({ directory, id }: Home): boolean {
  // This follows every sync, and a `stat` without bigints takes a third less time.
  return id !== undefined && (fileIdOf(directory, !SHORT_ID.test(id)) ?? id) !== id
}

/** A file system whose opens, changes and syncs fail with `ESTALE` once `home` has been replaced. Used by one thread. */
export class HomeFileSystem implements FileSystem {
  /** Set later, because a writer may start before the directory exists. */
  home: Home | undefined
  readonly #fs: FileSystem

  constructor(fs: FileSystem) {
    this.#fs = fs
  }

  get raw(): FileSystem | undefined {
    return this.#fs.raw
  }

  readonly #failure = (): Error | undefined => {
    if (this.home === undefined || !isReplaced(this.home)) return undefined
    const message = `${this.home.directory} was replaced while it was open; close the log and open it again`
    return Object.assign(new Error(message), { code: 'ESTALE' })
  }

  #checked(): FileSystem {
    const failure = this.#failure()
    if (failure !== undefined) throw failure
    return this.#fs
  }

  open(path: string, mode: 'read' | 'write' | 'create'): OpenFile {
    const file = this.#checked().open(path, mode)
    return mode === 'read' ? file : new HomeFile(file, this.#failure)
  }

  list(directory: string): string[] {
    return this.#fs.list(directory)
  }

  makeDirectory(directory: string): void {
    this.#checked().makeDirectory(directory)
  }

  syncDirectory(directory: string): void {
    this.#fs.syncDirectory(directory)
  }

  rename(from: string, to: string): void {
    this.#checked().rename(from, to)
  }

  remove(path: string): void {
    this.#checked().remove(path)
  }

  removeTree(directory: string): void {
    this.#checked().removeTree(directory)
  }

  exists(path: string): boolean {
    return this.#fs.exists(path)
  }
}

/** Its descriptor cannot reach the other log. But a sync must not report success for records that nobody will find. */
class HomeFile implements OpenFile {
  readonly startSync?: (done: (error?: Error) => void) => void
  readonly #file: OpenFile
  readonly #failure: () => Error | undefined

  constructor(file: OpenFile, failure: () => Error | undefined) {
    this.#file = file
    this.#failure = failure
    if (file.startSync !== undefined) this.startSync = (done) => file.startSync!((error) => done(error ?? failure()))
  }

  get stub(): OpenStub | undefined {
    return this.#file.stub
  }

  read(target: Uint8Array, offset: number, length: number, position: number): number {
    return this.#file.read(target, offset, length, position)
  }

  write(source: Uint8Array, offset: number, length: number, position: number): void {
    this.#file.write(source, offset, length, position)
  }

  writeMany(views: Uint8Array[], position: number): void {
    this.#file.writeMany(views, position)
  }

  sync(): void {
    this.#file.sync()
    const failure = this.#failure()
    if (failure !== undefined) throw failure
  }

  truncate(length: number): void {
    this.#file.truncate(length)
  }

  size(): number {
    return this.#file.size()
  }

  close(): void {
    this.#file.close()
  }
}
