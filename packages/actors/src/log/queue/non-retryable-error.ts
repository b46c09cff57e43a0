/** Marks the class, so that a worker also recognizes that of another copy of the package. */
export const NON_RETRYABLE = Symbol.for('walrus.NonRetryableError')

/**
 * Throw it, or an instance of a subclass, in a job's handler to fail the job now, whatever `retryMs` says.
 *
 * @example
 * ```js
 * if (response.status === 400) throw new NonRetryableError('no such address')
 * ```
 */
export class NonRetryableError extends Error {
  /** Takes the same arguments as `Error`. */
  constructor(message?: string, options?: { cause?: unknown }) {
    super(message, options)
  }
}

Object.defineProperties(NonRetryableError.prototype, {
  name: { value: 'NonRetryableError', writable: true, configurable: true },
  [NON_RETRYABLE]: { value: true },
})
