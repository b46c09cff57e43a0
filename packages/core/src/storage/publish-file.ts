import path from 'node:path'
import { systemErrorCode } from '../errors.js'
import type { FileSystem, OpenFile } from './file-system.js'

/** Appended to a file's name while it is being written. */
export const TEMPORARY_SUFFIX = '.tmp'

/** Atomically and durably writes a small file. After a crash it holds either all of `bytes` or its previous content. */
export function publishFile(fs: FileSystem, directory: string, name: string, bytes: Uint8Array): void {
  replaceFile(fs, directory, name, bytes)
  fs.syncDirectory(directory)
}

/** Like `publishFile`, but the caller must sync the directory. Threads that may replace the file at once each need their own `suffix`. */
export function replaceFile(
  fs: FileSystem,
  directory: string,
  name: string,
  bytes: Uint8Array,
  suffix: string = TEMPORARY_SUFFIX,
): void {
  const file = path.join(directory, name)
  const temporary = file + suffix
  if (fs.exists(temporary)) fs.remove(temporary)
  const handle = fs.open(temporary, 'create')
  try {
    handle.write(bytes, 0, bytes.length, 0)
    handle.sync()
  } catch (error) {
    removeQuietly(fs, temporary)
    throw error
  } finally {
    handle.close()
  }
  fs.rename(temporary, file)
}

/**
 * Creates a temporary file for `write` to fill and sync. The file is removed if `write` returns undefined or throws. If the removal
 * fails, the next open removes it.
 */
export function writeTemporary<Result>(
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
    if (result === undefined) removeQuietly(fs, temporary)
  }
}

/** Removes a partial file, ignoring errors, so that it does not use up a nearly full disk. */
export function removeQuietly(fs: FileSystem, temporary: string): void {
  try {
    fs.remove(temporary)
  } catch {
    // If the file remains, the next write under this name removes it.
  }
}

const LISTING_ATTEMPTS_MAX = 16

/** Repeats `read` if a file that it has listed is gone, because a live writer has replaced or removed it meanwhile. */
export function retryIfRemoved<Result>(read: () => Result): Result {
  for (let attempt = 1; ; attempt++) {
    try {
      return read()
    } catch (error) {
      if (systemErrorCode(error) !== 'ENOENT' || attempt === LISTING_ATTEMPTS_MAX) throw error
    }
  }
}

export function removeIfExists(fs: FileSystem, name: string): void {
  try {
    fs.remove(name)
  } catch (error) {
    if (systemErrorCode(error) !== 'ENOENT') throw error
  }
}

/** The default size limit for reading a whole file. The largest one, a registry of 10,000 producers, takes up to about 60 MB. */
const WHOLE_FILE_BYTES_MAX = 256 * 1024 * 1024

/** Reads a small file. If the file is larger than `bytesMax`, reads `bytesMax + 1` bytes, so that its decoder rejects it. */
export function readWholeFile(fs: FileSystem, file: string, bytesMax = WHOLE_FILE_BYTES_MAX): Uint8Array {
  const handle = fs.open(file, 'read')
  try {
    return readWhole(handle, file, bytesMax)
  } finally {
    handle.close()
  }
}

/** Like `readWholeFile`, for a file that is already open. */
export function readWhole(handle: OpenFile, file: string, bytesMax: number): Uint8Array {
  try {
    const bytes = new Uint8Array(Math.min(handle.size(), bytesMax + 1))
    handle.read(bytes, 0, bytes.length, 0)
    return bytes
  } catch (error) {
    // The OS omits the path when a read fails because the file is a directory.
    if (systemErrorCode(error) === 'EISDIR') Object.assign(error as Error, { path: file })
    throw error
  }
}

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
