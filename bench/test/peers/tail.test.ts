import { describe, expect, it } from 'vitest'
import { cannotSustain, figuresOf } from '../../dist/peers/figures.js'
import { BUCKETS, bucketOf, percentileMs } from '../../dist/peers/latencies.js'
import { TailMemory } from '../../dist/peers/node-driver/tail-memory.js'
import { Schedule } from '../../dist/peers/schedule.js'

const bucketsOf = (latenciesMs: readonly number[]): number[] => {
  const buckets = new Array<number>(BUCKETS).fill(0)
  for (const ms of latenciesMs) buckets[bucketOf(ms)]++
  return buckets
}

describe('the send schedule', () => {
  it('has one burst per millisecond', () => {
    const schedule = new Schedule(5000)
    expect(schedule).toMatchObject({ recordsPerTick: 5, tickMs: 1 })
    expect([0, 0.9, 1, 10].map((ms) => schedule.dueAt(ms))).toEqual([5, 5, 10, 55])
    expect([0, 4, 5, 54].map((index) => schedule.msOf(index))).toEqual([0, 0, 1, 10])
  })

  it('keeps the requested rate even if it is not a whole number of records per millisecond', () => {
    for (const rate of [3, 700, 1499, 1_234_567]) {
      const { recordsPerTick, tickMs } = new Schedule(rate)
      expect(Number.isInteger(recordsPerTick)).toBe(true)
      expect((recordsPerTick / tickMs) * 1000).toBeCloseTo(rate)
    }
  })
})

describe('latency histograms', () => {
  it('report percentiles accurate to one bucket', () => {
    const latenciesMs = Array.from({ length: 1000 }, (_, index) => (index + 1) / 10)
    for (const share of [0.01, 0.5, 0.99, 0.999, 1]) {
      const ms = percentileMs(bucketsOf(latenciesMs), share)!
      expect(ms / (share * 100)).toBeGreaterThanOrEqual(0.999)
      expect(ms / (share * 100)).toBeLessThan(1.025)
    }
  })

  it('clamp out-of-range latencies, and have no percentile when empty', () => {
    expect(bucketOf(-1)).toBe(0)
    expect(bucketOf(1e12)).toBe(BUCKETS - 1)
    expect(percentileMs(bucketsOf([]), 0.5)).toBeNull()
  })
})

describe('the tail workload', () => {
  it("measures latency from each record's due time, so a stall affects every delayed record", () => {
    const memory = new TailMemory()
    memory.receive(7, 1000)
    memory.begin(new Schedule(10_000), 2000, 7)
    // A 100 ms stall, during which 1,000 records fell due at ten per millisecond.
    memory.receive(1000, 2100)
    expect(memory.received).toBe(1007)
    expect(memory.buckets.reduce((sum, records) => sum + records)).toBe(1000)
    expect(percentileMs(memory.buckets, 0.5)).toBeCloseTo(50, -1)
    expect(percentileMs(memory.buckets, 1)).toBeCloseTo(100, -1)
  })

  it('reports memory and file descriptors for the first and the last tenth of a long run', () => {
    const course = Array.from({ length: 20 }, (_, index) => ({
      seconds: index,
      residentBytes: (index + 1) * 2 ** 20,
      descriptors: 7,
    }))
    const figures = figuresOf({ event: 'written', records: [4], bytes: 4, seconds: 1, samples: [], tails: [] }, course)
    expect(figures).toEqual({ mebibytesBefore: 1.5, mebibytesAfter: 19.5, descriptorsBefore: 7, descriptorsAfter: 7 })
  })

  const figuresAt = (load: number, recordsPerSecond: number) => {
    const tails = [{ load, recordsPerSecond, buckets: bucketsOf([1, 1, 1, 100]) }]
    return figuresOf({ event: 'written', records: [4], bytes: 4, seconds: 1, samples: [], tails })!
  }

  it.each([10_000, 0.5])('reports figures by load and percentile: %s', (load) => {
    const figures = figuresAt(load, 9900)
    expect(figures[`records/s at ${load}`]).toBe(9900)
    expect(figures[`p50 at ${load}`]).toBeCloseTo(1, 1)
    expect(figures[`p99 at ${load}`]).toBeCloseTo(100, -1)
  })

  it('reports no latency for a run that fell behind its rate', () => {
    expect(figuresAt(10_000, 8900)).toEqual({ 'records/s at 10000': 8900 })
  })

  it('finds that a peer cannot sustain a rate only if it fell behind in at least half of its rounds', () => {
    const roundsAt = (...rates: number[]) => rates.map((rate) => ({ figures: figuresAt(10_000, rate) }))
    expect(cannotSustain(roundsAt(10_000, 5000, 10_000), 10_000)).toBe(false)
    expect(cannotSustain([...roundsAt(10_000, 5000), null], 10_000)).toBe(true)
    expect(cannotSustain([], 10_000)).toBe(false)
  })
})
