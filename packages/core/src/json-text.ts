import { isUtf8 } from 'node:buffer'
import { types } from 'node:util'
import { isError } from './is-error.js'
import { isUint8Array } from './realms.js'

/**
 * Like `JSON.stringify`, but also encodes bytes as base64, a `Map` as an object, a `Set` as an array, a bigint as a decimal string,
 * and an error as an object with its name and message.
 */
export function toJson(value: unknown): string {
  const text = JSON.stringify(value, function (this: Record<string, unknown>, name, part) {
    // `toJSON` has already converted a Buffer, so read the original value from its parent.
    const original = this[name]
    if (typeof original !== 'object') return typeof original === 'bigint' ? original.toString() : part
    if (isUint8Array(original)) return toBase64(original)
    if (types.isMap(original)) return Object.fromEntries(original)
    if (types.isSet(original)) return [...original]
    // `JSON.stringify` would turn these into `{}`.
    if (isError(original)) return errorMembers(original)
    if (types.isRegExp(original)) return String(original)
    if (types.isArrayBuffer(original)) return toBase64(new Uint8Array(original))
    if (types.isDataView(original)) {
      return toBase64(new Uint8Array(original.buffer, original.byteOffset, original.byteLength))
    }
    return part
  })
  return text ?? 'null'
}

/** Includes the non-enumerable properties, which `JSON.stringify` skips. */
function errorMembers(error: Error): object {
  const { name, message, cause, errors } = error as AggregateError
  return Object.assign({ name, message }, error, { cause, errors })
}

/** Formats a record's key for display: as UTF-8 if it is valid, and as base64 otherwise. */
export function keyText(key: Uint8Array): string {
  return isUtf8(key) ? toUtf8(key) : toBase64(key)
}

export function toUtf8(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('utf8')
}

export function toBase64(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('base64')
}
