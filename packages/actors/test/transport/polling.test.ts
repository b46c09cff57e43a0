import { expect, test } from 'vitest'
import { EventedLoop } from '#actors/system/threads/evented-loop.js'
import { ActorMemory } from '#actors/system/transport/actor-memory.js'
import type { LaneTransport } from '#actors/system/transport/lane-transport.js'

test('a thread that is not to poll looks for work once before it sleeps, however soon it was woken', async () => {
  const memory = ActorMemory.allocate(undefined, false)
  let looks = 0
  let turns = 0
  const hasWork = (): boolean => {
    looks++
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
  // Each turn looks once behind itself, and once more when it has announced its sleep.
  expect(looks).toBeLessThanOrEqual(2 * turns)
  expect(turns).toBeGreaterThan(1)
})
