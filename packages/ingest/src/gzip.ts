import { type FileHandle, open } from 'node:fs/promises'
import { createGunzip } from 'node:zlib'
import { systemErrorCode } from '@walrus-log/core'

// Reads gzip files (RFC 1952). They are always streamed, so memory use does not depend on their decompressed size.

const MAGIC = Buffer.from([0x1f, 0x8b, 0x08])
/** The CRC and the length of a member's content. */
const TRAILER_BYTES = 8
/** The size of each read and of each decompressed piece. */
const PIECE_BYTES = 256 * 1024

/** The trailer of a gzip file, which describes the content of its last member. Most files have only one member. */
export interface GzipTrailer {
  crc: number
  /** The length of the content, modulo 2^32. */
  bytes: number
}

/** Reads a gzip file's trailer. Returns undefined if the content is not gzip, whatever the file's name. */
export async function gzipTrailerOf(path: string, fileBytes: number): Promise<GzipTrailer | undefined> {
  const handle = await open(path, 'r')
  try {
    const { buffer: head } = await handle.read(Buffer.alloc(MAGIC.length), 0, MAGIC.length, 0)
    if (!head.equals(MAGIC)) return undefined
    const position = Math.max(fileBytes - TRAILER_BYTES, 0)
    const { buffer: end } = await handle.read(Buffer.alloc(TRAILER_BYTES), 0, TRAILER_BYTES, position)
    return { crc: end.readUInt32LE(0), bytes: end.readUInt32LE(4) }
  } finally {
    await handle.close()
  }
}

/** Whether decompression failed because of the file's bytes, rather than the disk. */
export const isGzipDamage = (error: unknown): boolean => systemErrorCode(error).startsWith('Z_')

export const isGzipTruncated = (error: unknown): boolean => systemErrorCode(error) === 'Z_BUF_ERROR'

/** The content of the first `fileBytes` of a gzip file, all members in order. The caller closes the handle. */
export async function* gunzip(handle: FileHandle, fileBytes: number): AsyncGenerator<Buffer> {
  const inflater = createGunzip({ chunkSize: PIECE_BYTES })
  const fed = (async () => {
    for await (const piece of piecesOf(handle, 0, fileBytes)) {
      if (inflater.destroyed) return
      await new Promise<void>((resolve) => {
        inflater.once('close', resolve)
        inflater.write(piece, () => {
          inflater.off('close', resolve)
          resolve()
        })
      })
      // zlib treats a zero byte after a member as the start of padding, and stops consuming input.
      if (inflater.bytesWritten < piece.end) break
    }
    inflater.end()
  })().catch((error: Error) => inflater.destroy(error))
  try {
    yield* inflater
  } finally {
    inflater.destroy()
    await fed
  }
  for await (const piece of piecesOf(handle, inflater.bytesWritten, fileBytes)) {
    if (piece.some((byte) => byte !== 0)) {
      throw Object.assign(new Error('other bytes follow the compressed data'), { code: 'Z_DATA_ERROR' })
    }
  }
}

/** Reads the file in pieces. Each piece's `end` is the file position after it. */
async function* piecesOf(handle: FileHandle, from: number, to: number): AsyncGenerator<Buffer & { end: number }> {
  for (let position = from; position < to;) {
    const length = Math.min(PIECE_BYTES, to - position)
    const { buffer, bytesRead } = await handle.read(Buffer.allocUnsafe(length), 0, length, position)
    if (bytesRead === 0) return
    position += bytesRead
    yield Object.assign(buffer.subarray(0, bytesRead), { end: position })
  }
}

/** Reads up to `length` bytes of the content, starting at `position`. All earlier bytes have to be decompressed too. */
export async function readGzip(
  handle: FileHandle,
  fileBytes: number,
  position: number,
  length: number,
): Promise<Buffer> {
  const parts: Buffer[] = []
  let at = 0
  for await (const piece of gunzip(handle, fileBytes)) {
    if (at + piece.length > position) parts.push(piece.subarray(Math.max(position - at, 0), position + length - at))
    at += piece.length
    if (at >= position + length) break
  }
  return Buffer.concat(parts)
}

/** Returns the length of the content. This decompresses the whole file, which also verifies its checksums. */
export async function gzipContentBytes(path: string, fileBytes: number, signal?: AbortSignal): Promise<number> {
  const handle = await open(path, 'r')
  try {
    let bytes = 0
    for await (const piece of gunzip(handle, fileBytes)) {
      signal?.throwIfAborted()
      bytes += piece.length
    }
    return bytes
  } finally {
    await handle.close()
  }
}
