import { expect, onTestFinished, test, vi } from 'vitest'
import { performance } from '#actors/runtime/timers.js'
import { EventedLoop } from '#actors/system/threads/evented-loop.js'
import { PollCredit } from '#actors/system/threads/poll-credit.js'
import { ActorMemory } from '#actors/system/transport/actor-memory.js'
import type { LaneTransport } from '#actors/system/transport/lane-transport.js'

test('with polling disabled, a thread checks for work only once before it sleeps, even if it was woken soon after its last sleep', async () => {
  const memory = ActorMemory.allocate(undefined, false)
  let checks = 0
  let turns = 0
  const hasWork = (): boolean => {
    checks++
    return false
  }
  const receive = (): boolean => {
    turns++
    return false
  }
  const transport = { thread: 0, hasWork, receive, endTurn: () => {} } as unknown as LaneTransport
  const loop = new EventedLoop(memory, transport, () => {})
  loop.ref()
  for (let rings = 0; rings < 20; rings++) {
    await new Promise((resolve) => setImmediate(resolve))
    memory.ring(0)
  }
  loop.close()
  // The loop checks once after each turn, and once more after announcing that it will sleep.
  expect(checks).toBeLessThanOrEqual(2 * turns)
  expect(turns).toBeGreaterThan(1)
})

test('a thread blocks only after the code that awaits its last answer has run', async () => {
  onTestFinished(() => void vi.restoreAllMocks())
  vi.spyOn(performance, 'now').mockReturnValue(1)
  vi.spyOn(PollCredit.prototype, 'mayPoll').mockReturnValue(false)
  vi.spyOn(PollCredit.prototype, 'wasSleepShort', 'get').mockReturnValue(true)
  const memory = ActorMemory.allocate()
  const unsettledAtBlocks: number[] = []
  let [turns, checks, unsettled] = [0, 0, 0]
  const receive = (): boolean => {
    turns++
    checks = 0
    unsettled++
    void Promise.resolve()
      .then()
      .then(() => unsettled--)
    return false
  }
  // After 16 wake-ups, a turn's second check is the one before a block. It finds work, because the main thread must not block.
  const hasWork = (): boolean => {
    if (turns <= 16 || checks++ === 0) return false
    if (unsettledAtBlocks.push(unsettled) === 3) loop.close()
    return true
  }
  const transport = { thread: 0, hasWork, receive, endTurn: () => {} } as unknown as LaneTransport
  const loop = new EventedLoop(memory, transport, () => {}, true)
  while (unsettledAtBlocks.length < 3) {
    await new Promise((resolve) => setImmediate(resolve))
    memory.ring(0)
  }
  expect(unsettledAtBlocks).toEqual([0, 0, 0])
})
