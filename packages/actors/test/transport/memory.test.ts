import { PoolGauges } from '@walrus-log/core'
import { expect, onTestFinished, test } from 'vitest'
import { ThreadHost } from '#actors/system/threads/thread-host.js'
import { ActorMemory } from '#actors/system/transport/actor-memory.js'
import { addressOf, enterThread, StubKernel } from './fixture.js'

test('large messages to a thread that reads none leave memory for new lanes, and a warning names them', () => {
  const memory = ActorMemory.allocate(4 << 20)
  const { transport, loop } = new StubKernel(memory)
  const warnings: string[] = []
  const pools = new PoolGauges((message) => warnings.push(message))
  const host = new ThreadHost(memory, transport, { entry: new URL(import.meta.url), pools })
  onTestFinished(async () => {
    await host.close(0)
    loop.close()
  })
  for (const thread of [1, 2]) enterThread(memory, thread)
  const stuck = addressOf(1, 64 << 20)
  for (let sent = 0; sent < 100; sent++) transport.tell(stuck, 'take', [new Uint8Array(60_000)], 0)
  expect(transport.tell(addressOf(2), 'take', [1], 0)).toBe(true)
  expect(pools.usage()).toContainEqual({ pool: 'actor_memory', used: expect.any(Number), max: 4 << 20 })
  expect(warnings).toEqual([expect.stringContaining('the largest user is large messages')])
})
