import { expect, test } from 'vitest'
import { EventedLoop } from '#actors/system/threads/evented-loop.js'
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
