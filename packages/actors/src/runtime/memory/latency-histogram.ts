import { LATENCY_WORDS } from './layout.js'

/**
 * A log-linear histogram of durations in shared memory, like HdrHistogram. It has 32 buckets per doubling, each at most 3 % wide, from 1
 * microsecond to over an hour.
 */
const SUB_BUCKETS = 32
const SUB_BITS = 5
/** When a bucket reaches this count, all are halved, which keeps the quantiles. Other threads can add 2^30 meanwhile before it wraps. */
const HALVING_COUNT = 3 * 2 ** 30

/** Adds `count` samples of `ms`. Thread-safe, because a writer and its sync thread settle different partitions concurrently. */
export function recordLatency(words: Int32Array, at: number, ms: number, count: number): void {
  const before = Atomics.add(words, at + bucketOf(Math.max(Math.round(ms * 1000), 0)), count) >>> 0
  if (before < HALVING_COUNT && before + count >= HALVING_COUNT) halve(words, at)
}

function halve(words: Int32Array, at: number): void {
  for (let word = at; word < at + LATENCY_WORDS;) {
    const count = Atomics.load(words, word)
    if (Atomics.compareExchange(words, word, count, count >>> 1) === count) word++
  }
}

function bucketOf(microseconds: number): number {
  if (microseconds < SUB_BUCKETS) return microseconds
  const value = Math.min(microseconds, 2 ** 32 - 1)
  const exponent = 31 - Math.clz32(value) - SUB_BITS
  return Math.min((exponent + 1) * SUB_BUCKETS + ((value >>> exponent) - SUB_BUCKETS), LATENCY_WORDS - 1)
}

function bucketStartMicroseconds(bucket: number): number {
  if (bucket < SUB_BUCKETS) return bucket
  const exponent = Math.floor(bucket / SUB_BUCKETS) - 1
  return ((bucket % SUB_BUCKETS) + SUB_BUCKETS) * 2 ** exponent
}

/** The sum of one or more histograms, for computing percentiles. */
export class LatencySummary {
  readonly counts: Float64Array = new Float64Array(LATENCY_WORDS)

  add(words: Int32Array, at: number): void {
    for (let bucket = 0; bucket < LATENCY_WORDS; bucket++) this.counts[bucket] += words[at + bucket] >>> 0
  }

  get total(): number {
    return this.counts.reduce((sum, count) => sum + count, 0)
  }

  /** The latency in milliseconds at `quantile` (0 to 1), or 0 if there are no samples. */
  percentile(quantile: number): number {
    let left = Math.ceil(this.total * quantile)
    if (left === 0) return 0
    for (let bucket = 0; bucket < LATENCY_WORDS; bucket++) {
      left -= this.counts[bucket]
      if (left <= 0) return bucketStartMicroseconds(bucket + 1) / 1000
    }
    return 0
  }
}
