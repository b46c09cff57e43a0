import { BLOCKED_TIMEOUT_MS_MIN } from '@walrus-log/core'
import { expect, test } from 'vitest'
import { BlockedThreads } from '#actors/log/client/blocked-threads.js'
import { clientAt } from '#actors/runtime/memory/layout.js'
import { VirtualClock } from '../../../core/test/support/virtual-clock.js'

test('a pause of the whole process does not count as time in which a thread was blocked', () => {
  const clock = new VirtualClock()
  const threads = new BlockedThreads(new Int32Array(new SharedArrayBuffer(4 * clientAt(2))), clock)
  const blockedMsAfter = (ms: number): number => {
    clock.advance(ms)
    return threads.blockedMs(1)
  }
  expect(blockedMsAfter(0)).toBe(0)
  const afterPauseMs = blockedMsAfter(60_000)
  expect(afterPauseMs).toBeLessThan(BLOCKED_TIMEOUT_MS_MIN)
  // The thread still does not answer its ping, so it is blocked.
  expect([blockedMsAfter(1000), blockedMsAfter(1000)]).toEqual([afterPauseMs + 1000, afterPauseMs + 2000])
})
