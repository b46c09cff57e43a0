import { inspect } from 'node:util'
import { CAUSES_MAX, WalrusError, type WalrusErrorCode } from './errors.js'
import { errorsOf, fieldsOf, isError, suppressedBy } from './is-error.js'

/** An error serialized for another thread or a socket. `postMessage` and comlink would drop `code` and other own properties. */
export interface EncodedError {
  name: string
  message: string
  stack?: string
  code?: string
  details?: Record<string, string | number | boolean>
  cause?: EncodedError
  /** Set for an `AggregateError`, or with `hasErrorsField`. */
  errors?: EncodedError[]
  /** `errors` is an ordinary field, as in the errors of validators. */
  hasErrorsField?: true
  /** Set for a `SuppressedError`: the error that came first, and that of the disposal. */
  suppressed?: EncodedError[]
  /** What the error's own `toString` puts before its message, as in Node's `TypeError [ERR_INVALID_ARG_TYPE]: `. */
  prefix?: string
  /** Set for an object that is not an error. `message` then shows it, and `details` has its primitive fields. */
  isObject?: true
}

/** Limit on the text that shows a value. */
const SHOWN_LENGTH_MAX = 2000

/** Encodes an error with its code, own fields and causes. */
export function encodeError(error: unknown, depth = 0): EncodedError {
  try {
    return encode(error, depth)
  } catch {
    return { name: 'Error', message: 'an error whose properties throw or have invalid types' }
  }
}

function encode(error: unknown, depth: number): EncodedError {
  if (!isError(error)) return encodeValue(error)
  const details = fieldsOf(error)
  const code = (error as { code?: unknown }).code
  // Some libraries use numeric codes, which stay in `details`.
  if (typeof code === 'string') delete details['code']
  const field = (error as { errors?: unknown }).errors
  const hasErrorsField = errorsOf(error) === undefined && Array.isArray(field)
  const errors = hasErrorsField ? field.slice(0, CAUSES_MAX) : errorsOf(error)
  const prefix = prefixOf(error)
  const suppressed = depth < CAUSES_MAX ? suppressedBy(error) : []
  return {
    name: String(error.name),
    message: String(error.message),
    stack: typeof error.stack === 'string' ? error.stack : undefined,
    code: typeof code === 'string' ? code : undefined,
    details,
    cause: error.cause !== undefined && depth < CAUSES_MAX ? encodeError(error.cause, depth + 1) : undefined,
    // There may be many inner errors, so each keeps only one cause and no inner errors of its own.
    ...(errors !== undefined &&
      depth < CAUSES_MAX - 1 && {
        errors: errors.map((one) => encodeError(one, CAUSES_MAX - 1)),
        ...(hasErrorsField && { hasErrorsField }),
      }),
    ...(suppressed.length > 0 && { suppressed: suppressed.map((one) => encodeError(one, depth + 1)) }),
    ...(prefix !== undefined && { prefix }),
  }
}

function prefixOf(error: Error): string | undefined {
  const text = String(error)
  const isOwn = text !== Error.prototype.toString.call(error) && text.endsWith(error.message)
  return isOwn ? text.slice(0, text.length - error.message.length) : undefined
}

function encodeValue(value: unknown): EncodedError {
  if (typeof value === 'string') return { name: 'Error', message: value, prefix: '' }
  const message = inspect(value).slice(0, SHOWN_LENGTH_MAX)
  if (typeof value !== 'object' || value === null) return { name: 'Error', message, prefix: '' }
  const details = Array.isArray(value) || ArrayBuffer.isView(value) ? {} : fieldsOf(value as Error)
  for (const name of ['name', 'message'] as const) {
    const text = (value as Error)[name]
    if (typeof text === 'string') details[name] = text
  }
  return { name: 'Error', message, details, isObject: true }
}

/** Like `decodeError`, but an object that was no error does not become one. It has its primitive fields, and is inspected as it was. */
export function decodeThrown(encoded: EncodedError): unknown {
  const { isObject, details, message } = encoded
  if (!isObject) return decodeError(encoded)
  return Object.defineProperty({ ...details }, inspect.custom, { value: () => message })
}

export function decodeError(encoded: EncodedError): Error {
  const options = encoded.cause && { cause: decodeThrown(encoded.cause) }
  const error =
    encoded.name === 'WalrusError' ? decodeWalrusError(encoded, options?.cause) : decodeOther(encoded, options)
  if (encoded.name !== 'WalrusError' && !encoded.isObject) {
    error.name = encoded.name
    if (encoded.code !== undefined) Object.assign(error, { code: encoded.code })
    Object.assign(error, encoded.details)
  }
  if (encoded.stack !== undefined) error.stack = encoded.stack
  const { prefix } = encoded
  if (typeof prefix === 'string')
    Object.defineProperty(error, 'toString', {
      value: () => prefix + error.message,
      configurable: true,
      writable: true,
    })
  return error
}

function decodeOther(encoded: EncodedError, options: ErrorOptions | undefined): Error {
  const { message, errors, hasErrorsField, suppressed } = encoded
  if (suppressed?.length === 2)
    return new SuppressedError(decodeThrown(suppressed[1]), decodeThrown(suppressed[0]), message)
  if (errors === undefined) return new Error(message, options)
  const inner = errors.map(decodeThrown)
  return hasErrorsField
    ? Object.assign(new Error(message, options), { errors: inner })
    : new AggregateError(inner, message, options)
}

function decodeWalrusError(encoded: EncodedError, cause: unknown): WalrusError {
  const code = encoded.code as WalrusErrorCode
  const message = encoded.message.startsWith(`${code}: `) ? encoded.message.slice(code.length + 2) : encoded.message
  const { name: _name, message: _message, stack: _stack, ...details } = encoded.details ?? {}
  return new WalrusError(code, message, { ...details, cause })
}
