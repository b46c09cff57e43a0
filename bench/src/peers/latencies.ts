/**
 * A logarithmic latency histogram: bucket `b` covers 10^(b / 100) to 10^((b + 1) / 100) microseconds, a width of 2.3 %. It takes constant
 * memory, and is easy to implement in every driver's language.
 */

const BUCKETS_PER_DECADE = 100
/** Up to ten thousand seconds. */
export const BUCKETS = 10 * BUCKETS_PER_DECADE

export function bucketOf(ms: number): number {
  const bucket = Math.floor(BUCKETS_PER_DECADE * Math.log10(Math.max(1, ms * 1000)))
  return Math.min(bucket, BUCKETS - 1)
}

/** The upper bound, in milliseconds, of the bucket that contains the quantile `share`. Null if there are no records. */
export function percentileMs(buckets: readonly number[], share: number): number | null {
  const count = buckets.reduce((sum, records) => sum + records, 0)
  if (count === 0) return null
  let left = Math.ceil(count * share)
  const bucket = buckets.findIndex((records) => {
    left -= records
    return left <= 0
  })
  return 10 ** ((bucket + 1) / BUCKETS_PER_DECADE) / 1000
}
