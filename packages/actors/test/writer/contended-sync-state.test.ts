import { afterAll, beforeAll, expect, it } from 'vitest'
import type { SharedPartition } from '#actors/log/common/shared-partition.js'
import { pretendWorkerThread } from '../support/interleave.js'
import { OnePartition } from './one-partition.js'

// The sync thread releases a partition and sees more batches to acknowledge, but the writer has taken the partition in the meantime. The
// writer must then acknowledge those batches, no matter why it took the partition.

let restore: () => void
beforeAll(() => {
  restore = pretendWorkerThread()
})
afterAll(() => restore())

it.each([
  { heldFor: 'publishing a trim', want: (shared: SharedPartition) => shared.setPublishWanted() },
  { heldFor: 'rolling a new segment', want: (shared: SharedPartition) => shared.setRollWanted() },
])(
  'a writer acknowledges the batches that the sync thread left behind while the writer was holding the partition for $heldFor',
  ({ want }) => {
    const partition = new OnePartition()
    const { threads, shared, syncState } = partition
    partition.send(0, 1)
    threads.settle()
    shared.setRollWanted()
    partition.callWriter()
    threads.settle()
    // Hold the partition as the sync thread would. The batch is a duplicate, so it needs no new segment.
    expect(syncState.tryHold()).toBe(true)
    const again = partition.send(0, 1)
    threads.turn('writer')
    partition.collect()
    expect(again.outcome).toBeUndefined()
    want(shared)
    partition.callWriter()
    // Release the partition. From here on, the sync thread would fail to reacquire it.
    syncState.release()
    threads.turn('writer')
    partition.collect()
    expect(again.outcome).toBe(0)
  },
)
