import { CompressedFile } from '../compression/compressed-file.js'
import type { FileSystem, OpenFile } from '../storage/file-system.js'

/**
 * Opens a segment file, compressed or not. Reads always return raw bytes at raw positions. Only a raw file can be modified in mode
 * `write`: see `isImmutable`. Throws `FORMAT_VERSION` for an unknown codec.
 */
export function openSegmentFile(fs: FileSystem, name: string, mode: 'read' | 'write'): OpenFile {
  const file = fs.open(name, mode)
  try {
    return CompressedFile.open(file, name) ?? file
  } catch (error) {
    file.close()
    throw error
  }
}

export const isCompressed = (file: OpenFile): file is CompressedFile => file instanceof CompressedFile

/** Whether the file is compressed or a stub. Such a file was complete and durable before it was renamed into place. */
export const isImmutable = (file: OpenFile): boolean => isCompressed(file) || file.stub !== undefined
