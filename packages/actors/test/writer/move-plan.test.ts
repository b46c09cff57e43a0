import { describe, expect, test } from 'vitest'
import { LoadMeter, PERIOD_MS_MIN, type WriterLoad } from '#actors/log/write/load-meter.js'
import { type OtherWriter, planMove } from '#actors/log/write/move-plan.js'
import { below } from '../../../core/test/support/random.js'
import { randomOf } from '../support/random.js'

const KIB = 1024

describe("a writer's meter", () => {
  /** Runs a pass each millisecond for `ms`, and returns the reports. The shares say how much of that time goes where. */
  function reportsOf(
    bytesBySlot: number[],
    shares: { write: number; ownSync?: number; syncThreads?: number },
    ms = 100,
  ) {
    let nowMs = 0
    const meter = new LoadMeter(() => 2 * nowMs * (shares.syncThreads ?? 0))
    const reports: WriterLoad[] = []
    for (; nowMs < ms; nowMs++) {
      for (const [slot, bytes] of bytesBySlot.entries()) meter.noteWrite(slot, bytes)
      const load = meter.endPass(nowMs, nowMs + shares.write, nowMs + shares.write + (shares.ownSync ?? 0))
      if (load !== undefined) reports.push(load)
    }
    return reports
  }

  test('reports a busy writer after its first period, with the busiest partition first', () => {
    const [{ periodMs, share, partitions }] = reportsOf([92 * KIB, 292 * KIB], { write: 1 })
    expect([periodMs, share]).toEqual([PERIOD_MS_MIN, 1])
    expect(partitions).toEqual([
      { slot: 1, share: 0.75 },
      { slot: 0, share: 0.25 },
    ])
  })

  test('reports less than once a second if the writer stays busy', () => {
    expect(reportsOf([512 * KIB], { write: 1 }, 60_000).length).toBeLessThan(60)
  })

  test('ignores a writer with time to spare, and slow writes of a few records', () => {
    expect(reportsOf([512 * KIB, 512 * KIB], { write: 0.6 })).toEqual([])
    expect(reportsOf([100, 100], { write: 1 })).toEqual([])
  })

  test('counts the time in syncs only under a bulk load', () => {
    expect(reportsOf(Array(32).fill(100), { write: 0.2, ownSync: 0.8 })).toEqual([])
    expect(reportsOf(Array(32).fill(32 * KIB), { write: 0.2, ownSync: 0.8 })).not.toEqual([])
  })

  test('counts the sync threads only if partitions wait for their turn', () => {
    expect(reportsOf(Array(2).fill(256 * KIB), { write: 0.2, syncThreads: 1 })).toEqual([])
    expect(reportsOf(Array(3).fill(256 * KIB), { write: 0.2, syncThreads: 1 })).not.toEqual([])
  })
})

describe('the plan for a busy writer', () => {
  const loadOf = (shares: number[], periodMs = PERIOD_MS_MIN): WriterLoad => ({
    periodMs,
    share: shares.reduce((sum, share) => sum + share),
    partitions: shares.map((share, slot) => ({ slot, share })),
  })
  const around = (others: OtherWriter[], mayStart: boolean) => ({ others, mayStart, hasSpareCore: true })
  const EVEN = [0.25, 0.25, 0.25, 0.25]

  test('gives half of the load to a new thread', () => {
    expect(planMove(loadOf(EVEN), 4, around([], true))).toEqual({ writer: undefined, slots: [0, 1] })
  })

  test('starts no thread for a short burst if all cores are in use', () => {
    const full = { others: [], mayStart: true, hasSpareCore: false }
    expect(planMove(loadOf(EVEN), 4, full)).toBeUndefined()
    expect(planMove(loadOf(EVEN, 160), 4, full)).toEqual({ writer: undefined, slots: [0, 1] })
  })

  test('prefers an idle writer to a new thread', () => {
    expect(planMove(loadOf(EVEN), 4, around([{ writer: 1, share: 0, partitionCount: 9 }], true))?.writer).toBe(1)
  })

  test('at the limit, uses a writer with time to spare, but only once the load has lasted', () => {
    const others = [{ writer: 1, share: 0.5, partitionCount: 2 }]
    expect(planMove(loadOf(EVEN), 4, around(others, false))).toBeUndefined()
    expect(planMove(loadOf(EVEN, 320), 4, around(others, false))).toEqual({ writer: 1, slots: [0] })
    expect(planMove(loadOf(EVEN, 320), 4, around([{ ...others[0], share: 0.9 }], false))).toBeUndefined()
  })

  test('takes a busy partition away from idle ones, and then leaves it', () => {
    expect(planMove(loadOf([0.98, 0.02]), 64, around([], true))).toEqual({ writer: undefined, slots: [0] })
    expect(planMove(loadOf([1]), 2, around([{ writer: 0, share: 0, partitionCount: 62 }], true))).toBeUndefined()
  })

  test('comes to rest under any steady load, and starts few threads however often the load changes', () => {
    const random = randomOf('move plan')
    for (let story = 0; story < 200; story++) {
      const [partitionCount, busyMax, writersMax] = [
        2 + below(random, 200),
        1 + below(random, 12),
        2 + below(random, 63),
      ]
      const writers = [new Set(Array(partitionCount).keys())]
      for (let change = 0; change < 20; change++) {
        const demands = new Map(Array.from({ length: busyMax }, () => [below(random, partitionCount), 0.15 + random()]))
        const demandOf = (slots: Set<number>): number =>
          [...demands].reduce((sum, [slot, demand]) => sum + (slots.has(slot) ? demand : 0), 0)
        const maybeMove = (slots: Set<number>): boolean => {
          const [demand, share] = [demandOf(slots), Math.min(demandOf(slots), 1)]
          if (share < 0.7 || slots.size === 1) return false
          const partitions = [...demands]
            .filter(([slot]) => slots.has(slot))
            .map(([slot, own]) => ({ slot, share: (share * own) / demand }))
            .sort((one, other) => other.share - one.share)
          const others = writers
            .map((other, writer) => ({ writer, share: Math.min(demandOf(other), 1), partitionCount: other.size }))
            .filter(({ writer }) => writers[writer] !== slots)
          const plan = planMove(
            { periodMs: 1280, share, partitions },
            slots.size,
            around(others, writers.length < writersMax),
          )
          if (plan === undefined) return false
          const to = writers[plan.writer ?? writers.push(new Set()) - 1]
          for (const slot of plan.slots) if (slots.delete(slot)) to.add(slot)
          return true
        }
        for (let moves = 0; writers.some(maybeMove); moves++) expect(moves).toBeLessThan(100)
        expect(writers.length).toBeLessThanOrEqual(Math.min(busyMax + 1, writersMax))
      }
    }
  })
})
