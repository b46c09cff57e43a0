import fs from 'node:fs'
import path from 'node:path'
import { encodeBatch, NodeFileSystem, PartitionLog } from '@walrus-log/core'
import { expect, test } from 'vitest'
import { SharedPartition } from '#actors/log/common/shared-partition.js'
import { SyncState } from '#actors/log/common/sync-state.js'
import type { PartitionAssignment } from '#actors/log/write/messages.js'
import { PartitionFiles } from '#actors/log/write/partition-files.js'
import { SharedMemory } from '#actors/runtime/memory/shared-memory.js'
import { temporaryDirectory } from '../../../core/test/support/temporary.js'

const SLOT = 0
const SEGMENT_HEADER_BYTES = 64
const LIMITS = { partition: 0, segmentBytes: 4096, segmentEntries: 100, recovery: 'strict' } as const

/** Truncates and reopens a partition that has `records` records on disk, and whose next segment was empty when the disk failed. */
function cutAfter(records: number, acknowledged: number) {
  const namespace = temporaryDirectory()
  const directory = path.join(namespace, 't', '0')
  const marker = path.join(namespace, '.partitions', '.settled-t.0')
  fs.mkdirSync(path.dirname(marker))
  fs.writeFileSync(marker, '')
  const log = PartitionLog.open({ fs: new NodeFileSystem(), directory, ...LIMITS, now: () => 0 })
  const origin = { producerId: 1, producerEpoch: 0, sequenceFirst: 0, timestampMs: 0 }
  for (let record = 0; record < records; record++) {
    log.appendBatch(encodeBatch([{ value: Buffer.from(`${record}`) }], origin).region, 0)
  }
  log.abandon()
  const memory = SharedMemory.allocate(2 * 1024 * 1024)
  const shared = new SharedPartition(memory, SLOT)
  shared.moveDurable({ baseOffset: acknowledged, position: SEGMENT_HEADER_BYTES, offset: acknowledged })
  const watermark = { opening: 1 }
  const assignment = {
    topic: 't',
    directory,
    slot: SLOT,
    durability: 'os',
    watermark,
    ...LIMITS,
  } as PartitionAssignment
  const listeners = { onRolled: () => {}, onRecovered: () => {} }
  const disk = new NodeFileSystem()
  // A kill before a sync of the truncation must not leave the partition settled.
  disk.syncDirectory = () => expect(fs.existsSync(marker)).toBe(false)
  const files = new PartitionFiles(disk, assignment, shared, new SyncState(memory, SLOT), listeners)
  const failure = files.truncateAndOpen(false)
  const offsetNext = files.log?.offsetNext
  files.close()
  return { offsetNext, failure }
}

test('a truncated partition continues after its acknowledged records', () => {
  expect(cutAfter(3, 3)).toEqual({ offsetNext: 3, failure: undefined })
})

test('a partition fails instead of reusing offsets if the disk has lost unsynced acknowledged records', () => {
  const { offsetNext, failure } = cutAfter(3, 5)
  expect(offsetNext).toBeUndefined()
  expect(failure!.error).toMatchObject({ code: 'SEGMENT_CORRUPT', offset: 3 })
})
