// Disk space that is set aside in a file, so that the writes which lead out of a full disk still succeed.

import { isDiskFull } from '../errors.js'
import type { FileSystem, OpenFile, OpenStub } from './file-system.js'
import { fileBytes } from './publish-file.js'

export const RESERVE_FILE = '.reserve'

/** The block size of most file systems. */
const BLOCK_BYTES = 4096
/** No file system compresses larger pieces as one. */
const NOISE_BYTES = 128 * 1024
/** What a write may need beyond its own bytes, for the file system's metadata. */
const OVERHEAD_BYTES_MAX = 256 * 1024

/** Returns incompressible bytes. A compressing file system would reserve no space for zeros. */
export function noise(bytes: number): Uint8Array {
  const words = new Int32Array(bytes / 4)
  for (let at = 0, word = 1; at < words.length; at++) {
    word ^= word << 13
    word ^= word >>> 17
    word ^= word << 5
    words[at] = word
  }
  return new Uint8Array(words.buffer)
}

let filler: Uint8Array | undefined

/**
 * A file system whose writes are paid from a reserve when the disk is full. It shortens the reserve's file by what one write needs, and repeats
 * that write at once, so other writers have little time to take the space. The file is never synced or read. Each thread needs its own
 * instance. If two pay at once, `bytes` may be too high by one write.
 */
export class DiskReserve implements FileSystem {
  /** Called when a write has found the disk full. */
  onFull: () => void = () => {}
  /** Called right after a file has been removed, while its space is probably still free. */
  onRemoved: () => void = () => {}
  readonly #fs: FileSystem
  readonly #path: string
  #bytes: number | undefined

  constructor(fs: FileSystem, path: string) {
    this.#fs = fs
    this.#path = path
  }

  /** How much is set aside. */
  get bytes(): number {
    this.#bytes ??= this.#fs.exists(this.#path) ? fileBytes(this.#fs, this.#path) : 0
    return this.#bytes
  }

  /** Call if the file may have been moved or removed. */
  recount(): void {
    this.#bytes = undefined
  }

  /** Sets `bytes` aside. If the disk is too full for that, it keeps up to `partMax` of what it got, and returns false. */
  fill(bytes: number, partMax = bytes): boolean {
    try {
      const before = this.bytes
      if (before < bytes) this.#change((file) => grow(file, bytes, Math.max(before, partMax)))
      return true
    } catch (error) {
      // The write that follows reports any other fault.
      return !isDiskFull(error)
    }
  }

  /** Gives back what exceeds `bytes`, if it can. */
  shrink(bytes: number): void {
    try {
      if (this.bytes > bytes) this.#change((file) => file.truncate(bytes))
    } catch {
      // A larger reserve does no harm.
    }
  }

  /** Gives back up to `bytes`, if it can. */
  release(bytes: number): void {
    try {
      this.shrink(Math.max(this.bytes - bytes, 0))
    } catch {
      // The write that needs the space reports the fault.
    }
  }

  #change(action: (file: OpenFile) => void): void {
    this.#bytes = undefined
    const file = this.#fs.open(this.#path, this.#fs.exists(this.#path) ? 'write' : 'create')
    try {
      action(file)
    } finally {
      file.close()
    }
  }

  /** Call when a write of `length` bytes has failed with `error`. Throws that, unless the reserve makes a repeat succeed. */
  pay<Result>(error: unknown, length: number, write: () => Result): Result {
    if (!isDiskFull(error)) throw error
    this.onFull()
    // Another thread may have paid since the last count.
    this.recount()
    // A write that the reserve cannot cover must not empty it.
    if (length > this.bytes) throw error
    for (
      let step = Math.max(length, BLOCK_BYTES), paid = 0;
      ;
      paid += step, step = Math.max(paid - length, BLOCK_BYTES)
    ) {
      if (this.bytes === 0 || paid > length + OVERHEAD_BYTES_MAX) throw error
      const left = Math.max(Math.floor((this.bytes - step) / BLOCK_BYTES), 0) * BLOCK_BYTES
      this.#change((file) => file.truncate(left))
      try {
        return write()
      } catch (again) {
        if (!isDiskFull(again)) throw again
      }
    }
  }

  get raw(): FileSystem | undefined {
    return this.#fs.raw
  }

  get local(): FileSystem | undefined {
    return this.#fs.local
  }

  open(path: string, mode: 'read' | 'write' | 'create'): OpenFile {
    if (mode === 'read') return this.#fs.open(path, mode)
    try {
      return new PayingFile(this.#fs.open(path, mode), this)
    } catch (error) {
      return new PayingFile(
        this.pay(error, 0, () => this.#fs.open(path, mode)),
        this,
      )
    }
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
    try {
      this.#fs.rename(from, to)
    } catch (error) {
      this.pay(error, 0, () => this.#fs.rename(from, to))
    }
  }

  remove(path: string): void {
    this.#fs.remove(path)
    this.onRemoved()
  }

  removeTree(directory: string): void {
    this.#fs.removeTree(directory)
  }

  exists(path: string): boolean {
    return this.#fs.exists(path)
  }
}

/** After a failure, the file has at most `keptMax` bytes. */
function grow(file: OpenFile, bytes: number, keptMax: number): void {
  filler ??= noise(NOISE_BYTES)
  try {
    for (let at = file.size(); at < bytes; at += NOISE_BYTES)
      file.write(filler, 0, Math.min(NOISE_BYTES, bytes - at), at)
  } catch (error) {
    if (file.size() > keptMax) file.truncate(keptMax)
    throw error
  }
}

/** A failed sync is not repeated, because it may have lost data. */
class PayingFile implements OpenFile {
  readonly startSync?: (done: (error?: Error) => void) => void
  readonly #file: OpenFile
  readonly #reserve: DiskReserve

  constructor(file: OpenFile, reserve: DiskReserve) {
    this.#file = file
    this.#reserve = reserve
    if (file.startSync !== undefined) this.startSync = (done) => file.startSync!(done)
  }

  get stub(): OpenStub | undefined {
    return this.#file.stub
  }

  read(target: Uint8Array, offset: number, length: number, position: number): number {
    return this.#file.read(target, offset, length, position)
  }

  write(source: Uint8Array, offset: number, length: number, position: number): void {
    try {
      this.#file.write(source, offset, length, position)
    } catch (error) {
      this.#repeat(error, [source.subarray(offset, offset + length)], position)
    }
  }

  writeMany(views: Uint8Array[], position: number): void {
    try {
      this.#file.writeMany(views, position)
    } catch (error) {
      this.#repeat(error, views, position)
    }
  }

  #repeat(error: unknown, views: Uint8Array[], position: number): void {
    const length = views.reduce((sum, view) => sum + view.length, 0)
    this.#reserve.pay(error, length, () => this.#file.writeMany(views, position))
  }

  sync(): void {
    this.#file.sync()
  }

  /** A file system without sparse files allocates what a file is extended by. */
  truncate(length: number): void {
    try {
      this.#file.truncate(length)
    } catch (error) {
      this.#reserve.pay(error, 0, () => this.#file.truncate(length))
    }
  }

  size(): number {
    return this.#file.size()
  }

  close(): void {
    this.#file.close()
  }
}
