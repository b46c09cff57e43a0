import { expect, test } from 'vitest'
import { SyncState, type SyncWaitLimit } from '#actors/log/common/sync-state.js'
import { SharedMemory } from '#actors/runtime/memory/shared-memory.js'

const SLOT = 0

test.each([
  { what: 'holds a partition', begin: 'tryHold', wait: 'hold' },
  { what: 'is working on its files', begin: 'beginWork', wait: 'waitWhileBusy' },
] as const)('if the sync thread dies while it $what, the wait for that thread times out', ({ begin, wait }) => {
  const memory = SharedMemory.allocate(2 ** 21)
  const syncWait: SyncWaitLimit = { msMax: 1, isOver: false }
  new SyncState(memory, SLOT)[begin]()
  expect(() => new SyncState(memory, SLOT, syncWait)[wait]()).toThrow('has not answered')
  expect(syncWait.isOver).toBe(true)
})
