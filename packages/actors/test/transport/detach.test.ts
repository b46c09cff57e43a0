import { expect, test } from 'vitest'
import { attachThread } from '#actors/system/threads/actor-thread.js'
import { ActorMemory } from '#actors/system/transport/actor-memory.js'
import { LANE_TAIL_AT, laneAt } from '#actors/system/transport/layout.js'
import { makeStubKernel } from '../workers/transport-kernel.js'

test('a thread publishes its last messages before it announces that it has detached', () => {
  const memory = ActorMemory.allocate()
  const [sender, receiver] = [0, 1].map(() => attachThread(memory.buffers, makeStubKernel))
  const { transport } = sender
  const tail = (): number => memory.words[laneAt(transport.thread, receiver.transport.thread) + LANE_TAIL_AT]
  const to = { thread: receiver.transport.thread, slot: 1, life: 1, mailboxBytes: 65_536, parentThread: 0 }
  for (const number of [1, 2, 3]) transport.tell(to, 'note', [number], 0)
  const before = tail()
  let announced: number | undefined
  transport.sendSystem = () => {
    announced = tail()
  }
  for (const each of [sender, receiver]) {
    each.detach(false)
    each.transport.close()
  }
  expect(announced).toBeGreaterThan(before)
  expect(announced).toBe(tail())
})
