import { open, stat } from 'node:fs/promises'
import { resolve } from 'node:path'
import { crc32 } from 'node:zlib'
import { NEWLINE } from '../boundaries/boundaries.js'
import { gzipContentBytes, gzipTrailerOf, readGzip } from '../gzip.js'
import { type HeadSample, hasHead } from '../head-sample.js'
import { invalid } from '../options.js'
import type { ContentIdentity } from './ingested-files.js'

/** The size of a fingerprint's sample: large enough to distinguish two logs that begin alike, but cheap to read. */
const FINGERPRINT_BYTES = 64 * 1024

const BEGINNING_BYTES_MIN = 8
export const BEGINNING_BYTES_MAX = 4096

/** Computes `ContentIdentity.beginnings`: the CRCs of the file's first 8, 16, 32 … bytes. */
export function beginningsOf(head: Buffer): number[] {
  const beginnings: number[] = []
  for (let bytes = BEGINNING_BYTES_MIN; bytes <= head.length; bytes *= 2)
    beginnings.push(crc32(head.subarray(0, bytes)))
  return beginnings
}

/** Identifies a file by its bytes rather than its name. For a gzip file, these are the decompressed bytes. */
export class FileIdentity {
  readonly path: string
  /** The full size. The input may exclude an incomplete last line. */
  readonly bytes: number
  #beginnings: readonly number[] = []
  readonly inode: number
  /** See `Input`. */
  holeBytes = 0
  headSample: HeadSample | undefined
  /** The file has at most a header, so nothing in it can be stored twice. */
  isBlank = false
  readonly #gzipBytes: number | undefined
  readonly #fingerprints = new Map<number, number>()

  private constructor(path: string, bytes: number, inode: number, gzipBytes: number | undefined) {
    this.#gzipBytes = gzipBytes
    this.path = resolve(path)
    this.bytes = bytes
    this.inode = inode
  }

  /** Identifies the file that is now at `path`. Returns undefined if there is none. */
  static async at(path: string): Promise<FileIdentity | undefined> {
    try {
      const { size, ino } = await stat(path)
      if ((await gzipTrailerOf(path, size)) === undefined) return await FileIdentity.of(path, size, ino)
      return await FileIdentity.of(path, await gzipContentBytes(path, size), ino, size)
    } catch {
      return undefined
    }
  }

  static async of(path: string, bytes: number, inode: number, gzipBytes?: number): Promise<FileIdentity> {
    const identity = new FileIdentity(path, bytes, inode, gzipBytes)
    identity.#beginnings = beginningsOf(await identity.read(0, BEGINNING_BYTES_MAX))
    return identity
  }

  /** Returns the identity to store after the first `bytes` bytes have been ingested. */
  async upTo(bytes: number): Promise<ContentIdentity> {
    const beginnings = this.#beginnings.filter((_, index) => BEGINNING_BYTES_MIN << index <= bytes)
    return { inode: this.inode, bytes, fingerprint: await this.#fingerprint(bytes), beginnings }
  }

  /** Whether this file begins with all the bytes of `other`. */
  async continues(other: ContentIdentity): Promise<boolean> {
    return this.mayContinue(other) && (await this.#fingerprint(other.bytes)) === other.fingerprint
  }

  /** A quick check that rules out most files without reading from the disk. */
  mayContinue(other: ContentIdentity): boolean {
    return other.bytes <= this.bytes && this.beginsLike(other) !== false
  }

  /** Whether both files begin with the same bytes. Undefined if either is too short to decide. */
  beginsLike({ beginnings }: ContentIdentity): boolean | undefined {
    const last = Math.min(beginnings.length, this.#beginnings.length) - 1
    return last < 0 ? undefined : beginnings[last] === this.#beginnings[last]
  }

  async hasNewlineAt(position: number): Promise<boolean> {
    return (await this.read(position, 1))[0] === NEWLINE
  }

  async #fingerprint(bytes: number): Promise<number> {
    let fingerprint = this.#fingerprints.get(bytes)
    if (fingerprint === undefined) {
      const length = Math.min(bytes, FINGERPRINT_BYTES)
      fingerprint = crc32(await this.read(bytes - length, length), crc32(await this.read(0, length)))
      this.#fingerprints.set(bytes, fingerprint)
    }
    return fingerprint
  }

  async read(position: number, length: number): Promise<Buffer> {
    const handle = await open(this.path, 'r')
    try {
      if ((await handle.stat()).ino !== this.inode) throw this.#changed('renamed')
      if (this.#gzipBytes !== undefined) return await readGzip(handle, this.#gzipBytes, position, length)
      const { buffer, bytesRead } = await handle.read(Buffer.alloc(length), 0, length, position)
      if (this.headSample && !hasHead(handle, this.headSample)) throw this.#changed('truncated')
      return buffer.subarray(0, bytesRead)
    } finally {
      await handle.close()
    }
  }

  #changed(how: string): Error {
    return invalid('files', `${this.path} was ${how} while it was being opened: run this again; nothing was written`)
  }
}
