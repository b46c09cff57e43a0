/** An own field, because an error from another thread has lost its class and its symbols. It also identifies one from another copy of the package. */
export const NON_RETRYABLE = 'walrusNonRetryable'

/**
 * Throw it, or an instance of a subclass, in a job's handler to fail the job now, whatever `retryMs` says. As another error's `cause`, it has no
 * effect.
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
