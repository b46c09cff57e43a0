import { expect, test } from 'vitest'
import { ActorMemory } from '#actors/system/transport/actor-memory.js'
import { IncomingLanes } from '#actors/system/transport/incoming-lanes.js'
import { HEADER_THREADS_AT, THREAD_ROOM_AT, THREADS_MAX } from '#actors/system/transport/layout.js'

test.each([256, 257, THREADS_MAX])('a thread among %i has work only while a signal is pending', (threads) => {
  const memory = ActorMemory.allocate(2 ** 24)
  memory.words[HEADER_THREADS_AT] = threads
  const rooms: number[] = []
  // No lane is opened, so neither the sink nor the codec is used.
  const lanes = new IncomingLanes(memory, 0, 1, {} as never, {} as never, (from) => rooms.push(from))
  expect(lanes.hasWork()).toBe(false)

  memory.signal(0, THREAD_ROOM_AT, threads - 1)
  expect(lanes.hasWork()).toBe(true)
  expect([lanes.receive(), rooms]).toEqual([false, [threads - 1]])
  expect(lanes.hasWork()).toBe(false)
})
