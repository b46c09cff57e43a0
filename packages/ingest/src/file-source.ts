import type { FileHandle } from 'node:fs/promises'
import { gunzip, isGzipDamage } from './gzip.js'
import { type HeadSample, hasHead } from './head-sample.js'
import { PeekingSource } from './peeking-source.js'

/**
 * Reads a file from `position` up to `sizeBytes`. Data appended later is left for the next run. The size is stored for resuming before the file is
 * read, so this run must stop exactly there. If the file is truncated meanwhile, the rest is missing, even if the file has grown again.
 */
export class FileSource extends PeekingSource {
  readonly #handle: FileHandle
  readonly #head: HeadSample | undefined
  #position: number
  #leftBytes: number

  constructor(handle: FileHandle, position: number, sizeBytes: number, head: HeadSample | undefined) {
    super()
    this.#handle = handle
    this.#head = head
    this.#position = position
    this.#leftBytes = sizeBytes - position
  }

  override get missingBytes(): number {
    return this.#leftBytes
  }

  protected override async readMore(space: Uint8Array): Promise<number> {
    const length = Math.min(space.length, this.#leftBytes)
    if (length === 0) return 0
    const { bytesRead } = await this.#handle.read(space, 0, length, this.#position)
    if (this.#head && !hasHead(this.#handle, this.#head, this.#position + bytesRead)) return 0
    this.#position += bytesRead
    this.#leftBytes -= bytesRead
    return bytesRead
  }

  override close(): Promise<void> {
    return this.#handle.close()
  }
}

/** Reads a gzip file's content from `position` up to `sizeBytes`. Like `FileSource` it fills each buffer, so that both produce the same chunks. */
export class GzipSource extends PeekingSource {
  readonly #handle: FileHandle
  readonly #pieces: AsyncGenerator<Buffer>
  #piece: Buffer = Buffer.alloc(0)
  #skippedBytes: number
  #leftBytes: number

  constructor(handle: FileHandle, gzipBytes: number, position: number, sizeBytes: number) {
    super()
    this.#handle = handle
    this.#pieces = gunzip(handle, gzipBytes)
    this.#skippedBytes = position
    this.#leftBytes = sizeBytes - position
  }

  override get missingBytes(): number {
    return this.#leftBytes
  }

  protected override async readMore(space: Uint8Array): Promise<number> {
    const length = Math.min(space.length, this.#leftBytes)
    let bytesRead = 0
    while (bytesRead < length && (this.#piece.length > 0 || (await this.#maybeNextPiece()))) {
      const copied = this.#piece.copy(space, bytesRead, 0, length - bytesRead)
      this.#piece = this.#piece.subarray(copied)
      bytesRead += copied
    }
    this.#leftBytes -= bytesRead
    return bytesRead
  }

  async #maybeNextPiece(): Promise<boolean> {
    try {
      const { value, done } = await this.#pieces.next()
      if (done) return false
      this.#piece = value.subarray(this.#skippedBytes)
      this.#skippedBytes -= value.length - this.#piece.length
      return true
    } catch (error) {
      // The file was intact when it was checked, so it must have changed since. The rest is reported as missing.
      if (isGzipDamage(error)) return false
      throw error
    }
  }

  override async close(): Promise<void> {
    await this.#pieces.return(undefined)
    await this.#handle.close()
  }
}
