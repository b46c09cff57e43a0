import { isUtf8 } from 'node:buffer'
import { types } from 'node:util'
import { isError } from './is-error.js'
import { isUint8Array } from './realms.js'

/**
 * JSON also of what it has no word for: bytes become base64, a `Map` an object, a `Set` an array, a large integer its digits, an error an
 * object with its name and message.
 */
export function toJson(value: unknown): string {
  const text = JSON.stringify(value, function (this: Record<string, unknown>, name, part) {
    // A Buffer has been made an object of its numbers by now; what it was is still in its holder.
    const original = this[name]
    if (typeof original !== 'object') return typeof original === 'bigint' ? original.toString() : part
    if (isUint8Array(original)) return toBase64(original)
    if (types.isMap(original)) return Object.fromEntries(original)
    if (types.isSet(original)) return [...original]
    // JSON makes `{}` of these.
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

/** With what it stands for, which JSON leaves out: an error's own members cannot be enumerated. */
function errorMembers(error: Error): object {
  const { name, message, cause, errors } = error as AggregateError
  return Object.assign({ name, message }, error, { cause, errors })
}

/** A record's key as people read it: base64 where it is no text. */
export function keyText(key: Uint8Array): string {
  return isUtf8(key) ? toUtf8(key) : toBase64(key)
}

export function toUtf8(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('utf8')
}

export function toBase64(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('base64')
}
