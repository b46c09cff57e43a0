import {
  COLD_READ,
  extentsBytes,
  type FileSystem,
  type OpenFile,
  type OpenStub,
  readStub,
  SEGMENT_HEADER_BYTES,
  STUB_REPLACED,
  type Stub,
  WalrusError,
} from '@walrus-log/core'
import { AHEAD_BLOCKS_MAX, type BlockSource, blocksOf, type ExtentBlock } from './blocks.js'
import type { Lookahead } from './lookahead.js'

export interface StubContext {
  fs: FileSystem
  /** If undefined, reads that need the store throw `COLD_READ`. */
  source: BlockSource | undefined
  lookahead: Lookahead
}

/**
 * Presents a stub as the file it replaces. It holds no file descriptor, so the stub can be replaced on any OS. It rereads the stub if that
 * may be stale: at the end of a growing file, or when an object is missing. Used by one thread.
 *
 * Invariant: `#blocks` cover the bytes [0, #size) in order.
 */
export class StubFile implements OpenFile, OpenStub {
  offsetEnd = Number.POSITIVE_INFINITY
  readonly #context: StubContext
  readonly #name: string
  #stub: Stub
  #size: number
  #cachedBlocks: ExtentBlock[] | undefined

  constructor(context: StubContext, name: string, stub: Stub) {
    this.#context = context
    this.#name = name
    this.#stub = stub
    this.#size = extentsBytes(stub.extents)
  }

  get stub(): OpenStub {
    return this
  }

  get #blocks(): ExtentBlock[] {
    this.#cachedBlocks ??= blocksOf(this.#stub.extents)
    return this.#cachedBlocks
  }

  size(): number {
    if (this.#stub.isGrowing) this.#reload()
    return this.#size
  }

  read(target: Uint8Array, offset: number, length: number, position: number): number {
    const end = Math.min(position + length, position + length > this.#size ? this.size() : this.#size)
    const { head } = this.#stub
    if (end <= head.length) target.set(head.subarray(position, end), offset)
    else for (let at = position; at < end;) at += this.#readBlock(target.subarray(offset + at - position), at, end)
    return Math.max(end - position, 0)
  }

  /** Reads from `position` up to `end` or the end of its block. Returns 0 if the stub has changed meanwhile. */
  #readBlock(target: Uint8Array, position: number, end: number): number {
    const { source, lookahead } = this.#context
    if (source === undefined)
      throw coded(COLD_READ, `${this.#name} is in the object store, and this thread must not wait`)
    const index = this.#blockIndexAt(position)
    const block = this.#blocks[index]
    const bytes = Math.min(end, block.filePosition + block.length) - position
    const ahead = () =>
      lookahead.after(this.#name, this.#blocks.slice(index + 1, index + 1 + AHEAD_BLOCKS_MAX), this.offsetEnd)
    if (source.read(block, position - block.filePosition, target.subarray(0, bytes), ahead)) return bytes
    this.#reload()
    if (this.#blocks[this.#blockIndexAt(position)].key !== block.key) return 0
    throw this.#missing(block, position)
  }

  #missing({ key }: ExtentBlock, position: number): WalrusError {
    const file = this.#name
    const what = `${file} needs the object ${key} of the store, which is missing or too short`
    // The writer may have moved a growing file's bytes to another object. The next commit updates the stub, so a retry can succeed.
    if (this.#stub.isGrowing) return new WalrusError('STORE_UNAVAILABLE', `${what}; read again`, { file })
    return new WalrusError(
      'SEGMENT_CORRUPT',
      `${what}; check that no lifecycle rule expires objects, and restore the object or trim the topic past it`,
      { file, position },
    )
  }

  /** Throws `ENOENT` if the file is gone, and `STUB_REPLACED` if the path now refers to different contents. */
  #reload(): void {
    const stub = readStub(this.#context.fs, this.#name)
    const size = stub === undefined ? -1 : extentsBytes(stub.extents)
    const identityOf = ({ head }: Stub): Uint8Array => head.subarray(0, SEGMENT_HEADER_BYTES)
    if (stub === undefined || size < this.#size || Buffer.compare(identityOf(stub), identityOf(this.#stub)) !== 0) {
      throw coded(STUB_REPLACED, `${this.#name} was replaced while it was being read; read it again`)
    }
    this.#stub = stub
    this.#size = size
    this.#cachedBlocks = undefined
  }

  /** The index of the last block that begins at or before `position`. */
  #blockIndexAt(position: number): number {
    const blocks = this.#blocks
    let [low, high] = [0, blocks.length]
    while (low < high) {
      const middle = (low + high) >>> 1
      if (blocks[middle].filePosition <= position) low = middle + 1
      else high = middle
    }
    return low - 1
  }

  distrust(position: number, length: number): string[] {
    const blocks = this.#blocks.slice(
      this.#blockIndexAt(position),
      this.#blockIndexAt(position + Math.max(length, 1) - 1) + 1,
    )
    this.#context.source?.drop(blocks)
    return [...new Set(blocks.map(({ key }) => key))]
  }

  write(): never {
    throw coded('EROFS', `${this.#name} is a stub, and cannot be written`)
  }

  writeMany(): never {
    this.write()
  }

  truncate(): never {
    this.write()
  }

  /** Does nothing: the contents are durable in the store, and the stub was synced when it was written. */
  sync(): void {}

  close(): void {}
}

const coded = (code: string, message: string): Error => Object.assign(new Error(message), { code })
