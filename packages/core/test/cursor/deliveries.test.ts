import { describe, expect, it } from 'vitest'
import { decodeCursor, encodeCursor } from '#core/cursor/cursor.js'
import { DRAIN_HALT_MS } from '#core/cursor/drain.js'
import { type CursorMarks, cursorWithin, OPEN_RECORDS_MAX } from '#core/cursor/marks.js'
import type { Delivery } from '#core/cursor/open-records.js'
import { type DeliveryRules, RetryScheduler } from '#core/cursor/retry-scheduler.js'
import { hasEnoughSeeds, runSeeds } from '../simulation/run-seeds.js'
import { refusal } from '../support/partition.js'
import { DeliveryStory } from './delivery-story.js'

const SEEDS = 600
const STAGE_SEEDS = 150
const KEY = { group: 'g', topic: 't', createdMs: 1, partition: 0, generation: 3 }

/** Creates a scheduler with `count` keyless records in partition 0. */
function deliveriesOf(count: number, rules: Partial<DeliveryRules>): RetryScheduler<number> {
  const deliveries = new RetryScheduler<number>({ parallel: 1, order: 'none', checkpoint: 'manual', ...rules })
  deliveries.assign(0, 1, { offset: 0 })
  for (let offset = 0; offset < count; offset++) deliveries.offer(deliveries.of(0), offset, undefined, offset, 1)
  return deliveries
}

describe('the retry scheduler', () => {
  it('skips no record, preserves order and try counts, and stays within the redelivery bound, for any seed', async () => {
    const { failed, counts } = await runSeeds({ from: 1, seeds: SEEDS, only: 'deliveries' }, (seed, counts, trace) =>
      new DeliveryStory(seed, counts, trace).run(),
    )
    expect(failed).toEqual([])
    const kinds = ['crash', 'partition moved', 'partition lost', 'partition full', 'commit late', 'dead letter']
    kinds.push(
      'revocation cancelled',
      'drain resumed',
      'timeout',
      'stop',
      'ran alone',
      'hold expired',
      'marked together',
      'put back',
      'leaving',
      'crash reported',
      'coalesced',
      'key paced',
      'retried now',
      'given up',
    )
    if (hasEnoughSeeds(counts, SEEDS)) expect([...counts.faults.keys()]).toEqual(expect.arrayContaining(kinds))
  })

  it("keeps those rules in a stage's thread, which delays a commit by at most 150 ms, and not at all after a lone record", async () => {
    const usual = { from: 1, seeds: STAGE_SEEDS, only: 'deliveries' }
    const { failed, counts } = await runSeeds(usual, (seed, counts, trace) =>
      new DeliveryStory(seed, counts, trace, true).run(),
    )
    expect(failed).toEqual([])
    const kinds = ['lone commit', 'quiet pause', 'backlog pause', 'crash reported']
    if (hasEnoughSeeds(counts, STAGE_SEEDS)) expect([...counts.faults.keys()]).toEqual(expect.arrayContaining(kinds))
  })

  it("gives a record up while the crash guard holds its key's next one", () => {
    const deliveries = deliveriesOf(0, { parallel: 2, parallelPerKey: 1, checkpoint: 'each', countsCrashes: true })
    deliveries.assign(1, 1, { offset: 0, marks: { end: 1, open: [0, 1], retries: [0, 1, 5000], failed: 1, dead: 0 } })
    const open = deliveries.of(1)
    for (const offset of [0, 1]) deliveries.offer(open, offset, 'key', offset, 1)
    expect(deliveries.start()).toBeUndefined()
    deliveries.end(deliveries.maybeBegin()!)
    const [retrying] = open.loadedRecords()
    expect(deliveries.startDeadLettering(retrying)).toBe(true)
    expect(deliveries.start()).toBeUndefined()
    deliveries.deadLettered(retrying)
    expect(deliveries.start()?.offset).toBe(1)
  })

  it.each([
    ['records', { openMax: 8 }],
    ['bytes', { openBytesMax: 8 }],
  ])('buffers a bounded number of %s in many partitions, and leaves each its share', (_what, limits) => {
    const deliveries = deliveriesOf(0, limits)
    for (let partition = 1; partition < 256; partition++) deliveries.assign(partition, 1, { offset: 0 })
    const fill = (partition: number): number => {
      const open = deliveries.of(partition)
      while (deliveries.hasRoom(open)) deliveries.offer(open, open.wanted, undefined, 0, 1)
      return open.loaded
    }
    const loaded = Array.from({ length: 256 }, (_, partition) => fill(partition))
    expect(loaded).toEqual([...Array(64).fill(8), ...Array(192).fill(2)])
    for (let partition = 0; partition < 8; partition++) deliveries.revoke(partition)
    for (let delivery = deliveries.start(); delivery; delivery = deliveries.start()) deliveries.handled(delivery)
    expect(Array.from({ length: 65 }, (_, index) => fill(8 + index))).toEqual([...Array(64).fill(8), 3])
  })

  it('starts new records even while other records keep failing', () => {
    const deliveries = deliveriesOf(6, {})
    const begun: number[] = []
    while (begun.length < 8) {
      const delivery = deliveries.start()!
      begun.push(delivery.offset)
      deliveries.failed(delivery, 0)
      deliveries.wake(0)
    }
    expect(begun).toEqual([0, 0, 1, 0, 2, 1, 3, 0])
  })

  it.each([300, 5000, 3_600_000])('drains a busy partition within three call durations (%i ms each)', (callMs) => {
    const deliveries = deliveriesOf(1000, { parallel: 10 })
    const calls: { delivery: Delivery<number>; endMs: number }[] = []
    const stepMs = callMs / 10
    let nowMs = 0
    // One call starts and one ends at each step, so the partition only becomes idle by draining.
    for (; nowMs < callMs || !deliveries.drain(0); nowMs += stepMs) {
      expect(nowMs).toBeLessThan(4 * callMs)
      if (calls[0]?.endMs === nowMs) deliveries.handled(calls.shift()!.delivery)
      deliveries.wake(nowMs)
      const delivery = deliveries.start()
      if (delivery !== undefined) calls.push({ delivery, endMs: nowMs + callMs })
    }
    expect(calls).toEqual([])
  })

  it('halts a partition only briefly for each long-running call while the partition is being reassigned', () => {
    const deliveries = deliveriesOf(2000, { parallel: 3 })
    let long = deliveries.start()!
    let nowMs = 0
    deliveries.drain(0)
    for (let round = 0; round < 3; round++) {
      deliveries.wake(nowMs)
      expect([deliveries.start(), deliveries.wakeMs]).toEqual([undefined, nowMs + DRAIN_HALT_MS])
      deliveries.wake(nowMs + DRAIN_HALT_MS)
      for (let short = 0; short < 500; short++) deliveries.handled(deliveries.start()!)
      const next = deliveries.start()!
      deliveries.handled(long)
      long = next
      nowMs += 60_000
    }
    deliveries.handled(long)
    expect([deliveries.drain(0), deliveries.start()]).toEqual([true, undefined])
  })

  it('pauses between large commits, unless a record is waiting for the next commit', () => {
    const deliveries = deliveriesOf(3000, { checkpoint: { every: 1000 } })
    const fail = (count: number): void => {
      for (let index = 0; index < count; index++) deliveries.failed(deliveries.start()!, 1e9)
    }
    fail(1000)
    deliveries.end(deliveries.maybeBegin()!)
    fail(1)
    expect([deliveries.isCommitDue, deliveries.wakeMs]).toEqual([false, 10])
    fail(999)
    expect([deliveries.isCommitDue, deliveries.start()]).toEqual([true, undefined])
  })
})

describe('a paced commit', () => {
  type Scheduler = RetryScheduler<number>

  /** A scheduler that has committed one success at time 0, and has another to commit. */
  function afterCommit(rules: Partial<DeliveryRules> = {}): Scheduler {
    const deliveries = deliveriesOf(100, { parallel: 10, checkpoint: 'each', pacesCommits: true, ...rules })
    deliveries.handled(deliveries.start()!)
    expect(deliveries.isCommitDue).toBe(true)
    deliveries.end(deliveries.maybeBegin()!)
    expect(deliveries.wakeMs).toBe(Number.POSITIVE_INFINITY)
    deliveries.handled(deliveries.start()!)
    return deliveries
  }

  it('is due 10 ms after the previous one', () => {
    const deliveries = afterCommit()
    deliveries.wake(9)
    expect([deliveries.isCommitDue, deliveries.wakeMs]).toEqual([false, 10])
    deliveries.wake(10)
    expect(deliveries.isCommitDue).toBe(true)
  })

  it.each([
    [{ parallel: 1 }, 1],
    [{ parallel: 10 }, 5],
    [{ checkpoint: { every: 1 } }, 1],
    [{ checkpoint: { every: 4 } }, 2],
    [{ checkpoint: { every: 40 } }, 20],
    [{ pacesCommits: false }, 1],
  ])('with %j is due at once after %i calls', (rules, calls) => {
    const deliveries = afterCommit(rules)
    for (let handled = 1; handled < calls; handled++) {
      expect(deliveries.isCommitDue).toBe(false)
      deliveries.handled(deliveries.start()!)
    }
    expect(deliveries.isCommitDue).toBe(true)
  })

  it.each<[string, (deliveries: Scheduler) => unknown]>([
    ['a failure', (deliveries) => deliveries.failed(deliveries.start()!, 1000)],
    ['a dead letter', (deliveries) => deliveries.deadLettered(deliveries.start()!)],
    ['the start of a drain', (deliveries) => deliveries.drain(0)],
    ['the removal of a crash mark', (deliveries) => deliveries.of(0).watch(!deliveries.of(0).isWatched)],
    [
      'a failed commit',
      (deliveries) => {
        deliveries.maybeBegin()
        deliveries.handled(deliveries.start()!)
        deliveries.fail()
      },
    ],
    [
      'a successful retry',
      (deliveries) => {
        const delivery = deliveries.start()!
        deliveries.failed(delivery, 0)
        deliveries.end(deliveries.maybeBegin()!)
        deliveries.wake(0)
        while (deliveries.start() !== delivery);
        deliveries.handled(delivery)
      },
    ],
  ])('is due at once after %s', (_what, change) => {
    const deliveries = afterCommit()
    change(deliveries)
    expect(deliveries.isCommitDue).toBe(true)
  })
})

describe('the marks of a cursor', () => {
  const marks: CursorMarks = { end: 1300, open: [1000, 1002, 1200, 1201], retries: [1200, 2, 300], failed: 5, dead: 1 }
  const hexOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex')
  const FIXED = 'e803000000000000 0300000000000000 ffffffffffff1f00'
  const bytesOf = (form: string, ofMarks: string): Buffer =>
    Buffer.concat([Buffer.from(`${form} ${FIXED} ${ofMarks}`.replaceAll(' ', ''), 'hex'), Buffer.from('g/t/1/0')])

  it('are encoded as docs/internals/format.md specifies, and a cursor without marks keeps the released format', () => {
    const withMarks = bytesOf('02000000 10000000', 'ac02 05 01 02 01  00 02 c601 01  c801 02 ac02')
    expect(hexOf(encodeCursor({ ...KEY, offset: 1000, marks }))).toBe(hexOf(withMarks))
    expect(decodeCursor(withMarks, 7)).toEqual({ ...KEY, offset: 1000, version: 7, marks })
    const without = bytesOf('01000000 00000000', '')
    expect(hexOf(encodeCursor({ ...KEY, offset: 1000 }))).toBe(hexOf(without))
    expect(decodeCursor(without, 7)).toStrictEqual({ ...KEY, offset: 1000, version: 7 })
  })

  it.each([
    ['are missing', '00000000', ''],
    ['reach beyond the record', 'ffffffff', '0000000000'],
    ['end within a number', '06000000', '0000000000 80'],
    ['have fewer numbers than they declare', '05000000', '0000000100'],
    ['have a number beyond 2^53', '0d000000', '00 ffffffffffffffff01 000000'],
    ['have an open record after their end', '07000000', '0100000100 0002'],
    ['do not begin at the cursor', '07000000', '0500000100 0101'],
    ['have more open records than the bound', '09000000', '914e00000100 00914e'],
    ['have a retry for a handled record', '0a000000', '0500000101 0001 030100'],
  ])('are refused if they %s', (_why, length, ofMarks) => {
    expect(refusal('SEGMENT_CORRUPT', () => decodeCursor(bytesOf(`02000000 ${length}`, ofMarks), 7)).offset).toBe(7)
  })

  it('take 100 KB if the maximum number of non-adjacent records are waiting for a retry', () => {
    const offsets = Array.from({ length: OPEN_RECORDS_MAX }, (_, index) => 100 * index)
    const open = offsets.flatMap((offset) => [offset, offset + 1])
    const retries = offsets.flatMap((offset) => [offset, 20, 1_800_000_000_000])
    const full = { end: open.at(-1)!, open, retries, failed: 200_000, dead: 0 }
    const value = encodeCursor({ ...KEY, offset: 0, marks: full })
    expect(Math.round(value.length / 1000)).toBe(100)
    expect(decodeCursor(value, 0).marks).toEqual(full)
  })

  it('are dropped for records that were trimmed or lost from the end of the partition', () => {
    const cursor = { offset: 1000, marks }
    expect(cursorWithin(cursor, 1100, 2000)).toEqual({ offset: 1200, marks: { ...marks, open: [1200, 1201] } })
    expect(cursorWithin(cursor, 0, 1001)).toEqual({
      offset: 1000,
      marks: { ...marks, end: 1001, open: [1000, 1001], retries: [] },
    })
    expect(cursorWithin(cursor, 1500, 2000)).toEqual({
      offset: 1500,
      marks: { ...marks, end: 1500, open: [], retries: [] },
    })
  })
})
