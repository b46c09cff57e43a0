import { expect, it } from 'vitest'
import type { ReadUsage } from '#core/cursor/read-budget.js'
import { RetryScheduler } from '#core/cursor/retry-scheduler.js'

const MIB = 1024 * 1024
const BYTES_MAX = 32 * MIB

/** The consumers of one process. */
function consumers(): (partitions: number) => RetryScheduler<number> {
  const usages = new Set<ReadUsage>()
  const sum = (field: keyof ReadUsage): number => [...usages].reduce((all, usage) => all + usage[field], 0)
  const share = (own: ReadUsage): ReadUsage => {
    usages.add(own)
    return { bytes: sum('bytes'), partitions: sum('partitions') }
  }
  return (partitions) => {
    const buffers = { bytesMax: BYTES_MAX, share }
    const deliveries = new RetryScheduler<number>({ parallel: 1, order: 'none', checkpoint: 'manual', buffers })
    for (let partition = 0; partition < partitions; partition++) deliveries.assign(partition, 1, { offset: 0 })
    return deliveries
  }
}

/** Reads each partition as far as it may. Returns how many records each holds. */
function fill(deliveries: RetryScheduler<number>, bytes: number): number[] {
  deliveries.shareUsage()
  return [...deliveries.partitions].map((open) => {
    while (deliveries.hasRoom(open)) deliveries.offer(open, open.wanted, undefined, 0, bytes)
    return open.loaded
  })
}

const total = (counts: number[]): number => counts.reduce((sum, count) => sum + count, 0)

it.each([
  [50_000, 50_000],
  [20, 400],
])('stuck consumers of records of %i bytes stay within the budget, and every partition still reads', (bytes, cost) => {
  const start = consumers()
  const counts = Array.from({ length: 40 }, () => fill(start(8), bytes)).flat()
  expect(Math.min(...counts)).toBeGreaterThan(0)
  expect(total(counts) * cost).toBeLessThan(BYTES_MAX + 40 * (128 * 1024 + 8 * cost))
})

it('a stuck consumer leaves another its share, and the rest once it continues', () => {
  const start = consumers()
  const [stuck, other] = [start(4), start(4)]
  fill(stuck, 10_000)
  expect(fill(other, 10_000)).toEqual([101, 101, 101, 101])
  for (let delivery = stuck.start(); delivery; delivery = stuck.start()) stuck.handled(delivery)
  stuck.shareUsage()
  expect(total(fill(other, 10_000)) * 10_400).toBeGreaterThan(BYTES_MAX / 2)
})

it('a consumer that waits for memory and for a late retry asks to be woken, and then reads on', () => {
  const start = consumers()
  const stuck = start(1)
  fill(stuck, BYTES_MAX)
  const other = start(1)
  expect(fill(other, 10_000)).toEqual([1])
  other.failed(other.start()!, 3_600_000)
  stuck.handled(stuck.start()!)
  stuck.shareUsage()
  expect(other.wakeMs).toBe(1000)
  other.wake(1000)
  expect([fill(other, 10_000)[0] > 1000, other.wakeMs > 1000]).toEqual([true, true])
})
