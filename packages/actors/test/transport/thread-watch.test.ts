import { expect, onTestFinished, test } from 'vitest'
import { DOORBELL_AWAKE } from '#actors/runtime/memory/layout.js'
import { ThreadWatch } from '#actors/system/threads/thread-watch.js'
import { ActorMemory } from '#actors/system/transport/actor-memory.js'
import { THREAD_DOORBELL_AT, THREAD_RUNNING, THREAD_STATE_AT, threadAt } from '#actors/system/transport/layout.js'
import { VirtualClock } from '../../../core/test/support/virtual-clock.js'
import { installVirtualTime, switchTo } from '../simulation/virtual-time.js'

test('a pause of the whole process does not make a busy thread count as blocked', () => {
  const clock = new VirtualClock()
  onTestFinished(installVirtualTime())
  switchTo(clock)
  const memory = ActorMemory.allocate(64 * 1024 * 1024)
  memory.words[threadAt(1) + THREAD_STATE_AT] = THREAD_RUNNING
  memory.words[threadAt(1) + THREAD_DOORBELL_AT] = DOORBELL_AWAKE
  const reportedMs: number[] = []
  const report = (): void => void reportedMs.push(clock.nowMs())
  new ThreadWatch(
    memory,
    5000,
    () => [1],
    report,
    () => undefined,
  ).start()
  clock.advance(1000)
  clock.moveTo(60_000)
  clock.advance(10_000)
  expect(reportedMs).toEqual([64_000])
})
