import { CAUSES_MAX, isWalrusError, suppressedBy } from '@walrus-log/core'

/** An own field, because an error from another thread has lost its class and its symbols. It also identifies one from another copy of the package. */
const NON_RETRYABLE = 'walrusNonRetryable'

/**
 * Throw it, or an instance of a subclass, in any handler to make this attempt of a job or a record its last, whatever `retryMs` says. A batch is
 * split first, until the record is alone. As another error's `cause`, it has no effect.
 *
 * @example
 * ```js
 * if (response.status === 400) throw new NonRetryableError('no such address')
 * ```
 */
export class NonRetryableError extends Error {
  /** Takes the same arguments as `Error`. */
  constructor(
    message?: string,
    options?: {
      /** The underlying error. Default: none. */
      cause?: unknown
    },
  ) {
    super(message, options)
    Object.assign(this, { [NON_RETRYABLE]: true })
  }
}

Object.defineProperty(NonRetryableError.prototype, 'name', {
  value: 'NonRetryableError',
  writable: true,
  configurable: true,
})

/** Also looks into a `SuppressedError`, which only says that a disposal has failed too. Never throws. */
export function isNonRetryable(error: unknown, depth = 0): boolean {
  try {
    const inner = depth < CAUSES_MAX ? suppressedBy(error) : []
    return inner.some((one) => isNonRetryable(one, depth + 1)) || NON_RETRYABLE in (error as object)
  } catch {
    // A handler can throw anything.
    return false
  }
}

/** Whether the handler of a subscribed actor or entity has thrown one, which arrives as the cause of `ACTOR_FAILED`. */
export function isNonRetryableAnswer(error: unknown): boolean {
  return isWalrusError(error) && error.code === 'ACTOR_FAILED' && isNonRetryable(error.cause)
}
