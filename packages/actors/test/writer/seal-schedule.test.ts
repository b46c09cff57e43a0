import { describe, expect, it } from 'vitest'
import { awaitSeal, SEAL_DELAY_MS, type WaitingSeal } from '#actors/log/commit/seal-schedule.js'

const segment = (baseOffset: number) => ({ baseOffset, offsetEnd: baseOffset + 1, dataBytes: 64, index: undefined })
const due = (waiting: readonly WaitingSeal[], nowMs: number) => waiting.filter(({ dueMs }) => dueMs <= nowMs).length

describe('a full segment that needs no sync', () => {
  it('is sealed after a delay, and later segments queue behind it', () => {
    const waiting: WaitingSeal[] = []
    for (let at = 0; at < 4; at++) expect(awaitSeal(waiting, segment(at), at)).toBe(SEAL_DELAY_MS)
    expect(waiting.map(({ segment }) => segment.baseOffset)).toEqual([0, 1, 2, 3])
    expect(due(waiting, SEAL_DELAY_MS - 1)).toBe(0)
  })

  it('is due immediately once four segments are queued behind it, however slow sealing is', () => {
    const waiting: WaitingSeal[] = []
    for (let at = 0; at < 20; at++) {
      awaitSeal(waiting, segment(at), at)
      expect(due(waiting, at)).toBe(Math.max(at - 3, 0) - Math.floor(at / 7))
      // Sealing is slower than filling.
      if (at % 7 === 6) waiting.shift()
    }
  })
})
