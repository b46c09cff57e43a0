import { READ_CHUNK_BYTES } from '../limits.js'
import type { FileSystem, OpenFile } from './file-system.js'

/** Copies up to `bytesMax` bytes into a new file, and syncs the file but not its directory. Yields the size of each chunk. */
export function* copyInPieces(
  fs: FileSystem,
  source: OpenFile,
  to: string,
  bytesMax = Number.POSITIVE_INFINITY,
): Generator<number, void, undefined> {
  const target = fs.open(to, 'create')
  try {
    const chunk = new Uint8Array(READ_CHUNK_BYTES)
    for (let position = 0; position < bytesMax;) {
      const bytes = source.read(chunk, 0, Math.min(chunk.length, bytesMax - position), position)
      if (bytes === 0) break
      target.write(chunk, 0, bytes, position)
      position += bytes
      yield bytes
    }
    target.sync()
  } finally {
    target.close()
  }
}

/** Copies an entire file without yielding. */
export function copyFile(fs: FileSystem, from: string, to: string): void {
  const source = fs.open(from, 'read')
  try {
    for (const _ of copyInPieces(fs, source, to));
  } finally {
    source.close()
  }
}
