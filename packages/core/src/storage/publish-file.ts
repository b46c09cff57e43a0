import path from 'node:path'
import { systemErrorCode } from '../errors.js'
import type { FileSystem, OpenFile } from './file-system.js'

/** A file is written under its name and this, before it takes its name. */
export const TEMPORARY_SUFFIX = '.tmp'

/** Puts a small file in its place whole and durably: after a crash it holds either all of `bytes`, or what it held. */
export function publishFile(fs: FileSystem, directory: string, name: string, bytes: Uint8Array): void {
  const file = path.join(directory, name)
  const temporary = file + TEMPORARY_SUFFIX
  if (fs.exists(temporary)) fs.remove(temporary)
  const handle = fs.open(temporary, 'create')
  try {
    handle.write(bytes, 0, bytes.length, 0)
    handle.sync()
  } catch (error) {
    removeAgain(fs, temporary)
    throw error
  } finally {
    handle.close()
  }
  fs.rename(temporary, file)
  fs.syncDirectory(directory)
}

/**
 * Makes a file that will replace another one; `write` fills and syncs it. If `write` gives nothing, or throws, the
 * file is removed. If that fails too, the next open removes it.
 */
export function writeBeside<Result>(
  fs: FileSystem,
  temporary: string,
  write: (file: OpenFile) => Result | undefined,
): Result | undefined {
  if (fs.exists(temporary)) fs.remove(temporary)
  let result: Result | undefined
  try {
    const file = fs.open(temporary, 'create')
    try {
      result = write(file)
    } finally {
      file.close()
    }
    return result
  } finally {
    if (result === undefined) removeAgain(fs, temporary)
  }
}

/** On a full disk, what is there of the file would be in the way of those that could still be written. */
export function removeAgain(fs: FileSystem, temporary: string): void {
  try {
    fs.remove(temporary)
  } catch {
    // The next one of its name begins by removing it.
  }
}

export function removeIfThere(fs: FileSystem, name: string): void {
  try {
    fs.remove(name)
  } catch (error) {
    if (systemErrorCode(error) !== 'ENOENT') throw error
  }
}

/** No file that is read as a whole is longer: ten thousand names of producers take some 60 MB. */
const WHOLE_FILE_BYTES_MAX = 256 * 1024 * 1024

/** A small file's bytes; of one that is longer, one byte more than `bytesMax`, which is enough for its decoder to refuse it. */
export function readWholeFile(fs: FileSystem, file: string, bytesMax = WHOLE_FILE_BYTES_MAX): Uint8Array {
  const handle = fs.open(file, 'read')
  try {
    return readWhole(handle, file, bytesMax)
  } finally {
    handle.close()
  }
}

/** The same of an open file. */
export function readWhole(handle: OpenFile, file: string, bytesMax: number): Uint8Array {
  try {
    const bytes = new Uint8Array(Math.min(handle.size(), bytesMax + 1))
    handle.read(bytes, 0, bytes.length, 0)
    return bytes
  } catch (error) {
    // Of what was opened as a file and is a directory, the system does not say the name.
    if (systemErrorCode(error) === 'EISDIR') Object.assign(error as Error, { path: file })
    throw error
  }
}

/** A file's length. */
export function fileBytes(fs: FileSystem, file: string): number {
  const handle = fs.open(file, 'read')
  try {
    return handle.size()
  } finally {
    handle.close()
  }
}

/** Undefined if the path is missing or is not a directory. */
export function listIfDirectory(fs: FileSystem, file: string): string[] | undefined {
  try {
    return fs.list(file)
  } catch (error) {
    if (['ENOTDIR', 'ENOENT'].includes(systemErrorCode(error))) return undefined
    throw error
  }
}
