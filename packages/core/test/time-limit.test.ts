import { TimeLimit } from '@walrus-log/core'
import { expect, test } from 'vitest'

/** Returns the time at which an 8 s limit expires. `during` is called at each step, and returns how late the timer fires. */
function expiryMs(during: (limit: TimeLimit, nowMs: number) => number): number {
  const limit = new TimeLimit(8000, 0)
  for (let nowMs = 0; ;) {
    const delayMs = limit.nextCheckMs(nowMs)
    nowMs += delayMs + during(limit, nowMs)
    if (limit.check(nowMs) <= 0) return nowMs
  }
}

test('a time limit expires on schedule if there is no progress', () => {
  expect(expiryMs(() => 0)).toBe(8000)
})

test.each([0, 3000, 7000])(
  'a one-minute suspension starting at %i ms does not count towards a time limit',
  (fromMs) => {
    expect(expiryMs((_, nowMs) => (nowMs === fromMs ? 60_000 : 0))).toBe(69_000)
  },
)

test('slightly late timers do not extend a time limit', () => {
  expect(expiryMs(() => 100)).toBe(8100)
})

test('a time limit is measured from the most recent progress', () => {
  const during = (limit: TimeLimit, nowMs: number): number => {
    if (nowMs <= 50_000) limit.progressed(nowMs)
    return 0
  }
  expect(expiryMs(during)).toBe(58_000)
})

test('attempts that make progress and then fail do not extend a time limit indefinitely', () => {
  const during = (limit: TimeLimit, nowMs: number): number => {
    limit.progressed(nowMs)
    limit.attemptFailed()
    return 0
  }
  expect(expiryMs(during)).toBe(10_000)
})
