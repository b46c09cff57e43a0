// Reads the files that hold secrets, tokens and certificates.

import { type FileSystem, systemErrorCode, WalrusError } from '@walrus-log/core'
import { bothNames } from './option-names.js'

/** Matches a secret, token or key that was passed instead of a path. */
const CREDENTIAL = /w[st]k1\.|-----BEGIN|^[\w+/-]{43}=$|^[\w-]{32,}$/

/** The path in a form that is safe to show in an error. */
export const shownPath = (path: string): string =>
  CREDENTIAL.test(path) ? '(path not shown, because it looks like a credential)' : path

/** Throws `INVALID_ARGUMENT` for the option `field`. The error has no `cause`, because the underlying error would reveal the path. */
export function readSmallFile(fs: FileSystem, path: string, bytesMax: number, field: string): string {
  const refusal = (reason: string): WalrusError =>
    new WalrusError('INVALID_ARGUMENT', `cannot read ${bothNames(field)} ${shownPath(path)}: ${reason}`, { field })
  const bytes = Buffer.alloc(bytesMax + 1)
  let length: number
  try {
    const file = fs.open(path, 'read')
    try {
      length = file.read(bytes, 0, bytes.length, 0)
    } finally {
      file.close()
    }
  } catch (error) {
    if (systemErrorCode(error) === 'ESPIPE')
      throw refusal('it is a pipe, which can be read only once; use a regular file, because it is read again later')
    throw refusal(`${systemErrorCode(error) ?? 'it does not open'}; check the path and the file's permissions`)
  }
  if (length > bytesMax) throw refusal(`it is larger than ${bytesMax} bytes; check the path`)
  return bytes.toString('utf8', 0, length)
}
