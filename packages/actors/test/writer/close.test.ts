import { afterAll, beforeAll, expect, it } from 'vitest'
import { openPartition } from '../../../core/test/support/partition.js'
import { pretendWorkerThread } from '../support/interleave.js'
import { DIRECTORY, OnePartition } from './one-partition.js'

let restore: () => void
beforeAll(() => {
  restore = pretendWorkerThread()
})
afterAll(() => restore())

it('a writer stops on close even if the disk cannot release preallocated space', () => {
  const partition = new OnePartition()
  const { threads, disk } = partition
  partition.send(0, 1)
  threads.settle()
  disk.rates.set('metadata error', 1)
  expect(threads.stop()).toBe(true)
  disk.rates.clear()
  expect(openPartition(DIRECTORY, { fs: disk.clone() }).offsetNext).toBe(1)
})
