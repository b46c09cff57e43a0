import { WalrusError } from '../errors.js'
import { COMPRESSED_HEAD_BYTES, INDEX_HEADER_BYTES } from '../format/layout.js'
import { Region } from '../format/region.js'
import { decodeStub, isStub, STUB_BYTES_MAX, STUB_PREFIX_BYTES, type Stub } from '../format/stub.js'
import type { FileSystem, OpenFile } from '../storage/file-system.js'
import { INDEX_SUFFIX, SEGMENT_SUFFIX } from './segment-name.js'

/** The code of the error that `FileSystem.local` throws for a read that needs the object store. */
export const COLD_READ = 'ECOLD'

/** The code of the error that an open stub throws once its file has been replaced. Reopen the file. */
export const STUB_REPLACED = 'ESTUBREPLACED'

/** How many leading bytes of a file are kept in its stub, so that opening, measuring and retention need no request to the object store. */
export function stubHeadBytes(name: string): number {
  if (name.endsWith(SEGMENT_SUFFIX)) return COMPRESSED_HEAD_BYTES
  return name.endsWith(INDEX_SUFFIX) ? INDEX_HEADER_BYTES : 0
}

/** Decodes a file of the underlying file system as a stub. Returns undefined if it is not one. */
export function stubIn(file: OpenFile, name: string): Stub | undefined {
  const prefix = Region.allocate(STUB_PREFIX_BYTES)
  if (!isStub(prefix, file.read(prefix.u8, 0, STUB_PREFIX_BYTES, 0))) return undefined
  const bytes = new Uint8Array(Math.min(file.size(), STUB_BYTES_MAX))
  file.read(bytes, 0, bytes.length, 0)
  return decodeStub(bytes, name)
}

/** Like `stubIn`, but opens the file by name. */
export function readStub(fs: FileSystem, name: string): Stub | undefined {
  const file = fs.open(name, 'read')
  try {
    return stubIn(file, name)
  } finally {
    file.close()
  }
}

/** Requires a file system that can read stubs. */
export function isStubFile(fs: FileSystem, name: string): boolean {
  const file = fs.open(name, 'read')
  try {
    return file.stub !== undefined
  } finally {
    file.close()
  }
}

/** The error for object bytes that fail validation. `keys` come from `OpenStub.distrust`. */
export function damagedObject(file: string, keys: readonly string[], position: number, offset?: number): WalrusError {
  const where = offset === undefined ? '' : ` at byte ${position} (offset ${offset})`
  return new WalrusError(
    'SEGMENT_CORRUPT',
    `${file} is damaged${where}, in the object ${keys.join(' or ')} of the store; restore the object, or trim the topic past it`,
    { file, position, offset },
  )
}
