/** Caps the exponent so that the multiplier stays finite, since 0 × Infinity is NaN. */
const DOUBLINGS_MAX = 60

/**
 * Exponential backoff: the delay before a retry. It is `firstMs` for the first retry (`retries` is 0), and doubles with each further one,
 * up to `maxMs`. The caller counts the retries, and resets the count after a success.
 */
export function backoffMs(retries: number, firstMs: number, maxMs: number): number {
  return Math.min(firstMs * 2 ** Math.min(retries, DOUBLINGS_MAX), maxMs)
}
