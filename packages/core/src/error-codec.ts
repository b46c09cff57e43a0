import { CAUSES_MAX, WalrusError, type WalrusErrorCode } from './errors.js'
import { errorsOf, fieldsOf, isError } from './is-error.js'

/** An error serialized for another thread or a socket. `postMessage` and comlink would drop `code` and other own properties. */
export interface EncodedError {
  name: string
  message: string
  stack?: string
  code?: string
  details?: Record<string, string | number | boolean>
  cause?: EncodedError
  /** Set for an `AggregateError`. */
  errors?: EncodedError[]
}

/** Encodes an error with its code, own fields and causes. */
export function encodeError(error: unknown, depth = 0): EncodedError {
  try {
    return encode(error, depth)
  } catch {
    return { name: 'Error', message: 'an error whose properties throw or have invalid types' }
  }
}

function encode(error: unknown, depth: number): EncodedError {
  if (!isError(error)) return { name: 'Error', message: String(error) }
  const details = fieldsOf(error)
  const code = (error as { code?: unknown }).code
  // Some libraries use numeric codes, which stay in `details`.
  if (typeof code === 'string') delete details['code']
  const errors = errorsOf(error)
  return {
    name: String(error.name),
    message: String(error.message),
    stack: typeof error.stack === 'string' ? error.stack : undefined,
    code: typeof code === 'string' ? code : undefined,
    details,
    cause: error.cause !== undefined && depth < CAUSES_MAX ? encodeError(error.cause, depth + 1) : undefined,
    // There may be many inner errors, so each keeps only one cause and no inner errors of its own.
    ...(errors !== undefined &&
      depth < CAUSES_MAX - 1 && { errors: errors.map((one) => encodeError(one, CAUSES_MAX - 1)) }),
  }
}

export function decodeError(encoded: EncodedError): Error {
  const cause = encoded.cause && decodeError(encoded.cause)
  const error =
    encoded.name === 'WalrusError' ? decodeWalrusError(encoded, cause) : decodeOther(encoded, cause && { cause })
  if (encoded.name !== 'WalrusError') {
    error.name = encoded.name
    if (encoded.code !== undefined) Object.assign(error, { code: encoded.code })
    Object.assign(error, encoded.details)
  }
  if (encoded.stack !== undefined) error.stack = encoded.stack
  return error
}

function decodeOther({ message, errors }: EncodedError, options: ErrorOptions | undefined): Error {
  return errors === undefined
    ? new Error(message, options)
    : new AggregateError(errors.map(decodeError), message, options)
}

function decodeWalrusError(encoded: EncodedError, cause: Error | undefined): WalrusError {
  const code = encoded.code as WalrusErrorCode
  const message = encoded.message.startsWith(`${code}: `) ? encoded.message.slice(code.length + 2) : encoded.message
  const { name: _name, message: _message, stack: _stack, ...details } = encoded.details ?? {}
  return new WalrusError(code, message, { ...details, cause })
}
