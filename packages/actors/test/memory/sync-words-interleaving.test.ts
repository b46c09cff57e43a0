import { afterAll, beforeAll, expect, it } from 'vitest'
import { SharedPartition } from '#actors/log/common/shared-partition.js'
import { SyncState } from '#actors/log/common/sync-state.js'
import { PartitionWriter } from '#actors/log/write/partition-writer.js'
import { ring, sleepUntilRung } from '#actors/runtime/lanes/doorbell.js'
import {
  PARTITION_PUBLISH_WANTED_AT,
  PARTITION_SYNC_STATE_AT,
  PARTITION_WORDS,
  PARTITION_WRITTEN_AT,
  POINT_WORDS,
  partitionAt,
  SYNC_HELD,
} from '#actors/runtime/memory/layout.js'
import { type Point, SharedMemory } from '#actors/runtime/memory/shared-memory.js'
import { SlotBits, setBit } from '#actors/runtime/memory/slot-bits.js'
import { explore, pretendWorkerThread } from '../support/interleave.js'

const SLOT = 0
const AT = partitionAt(SLOT)
const BELL = AT + PARTITION_WORDS
const BITS = BELL + 1
const CONTROL = BELL + 2
/** The words that hold the first offset and the value published to other processes. */
const FIRST = BELL + 3
const PUBLISHED = BELL + 4

let restore: () => void
beforeAll(() => {
  restore = pretendWorkerThread()
})
afterAll(() => restore())

function smallMemory(): { memory: SharedMemory; words: Int32Array; explored: Int32Array[] } {
  const words = new Int32Array(AT + PARTITION_WORDS + 8)
  const { readPoint, writePoint, readPointOffset } = SharedMemory.prototype
  const wide = new BigInt64Array(words.buffer)
  const memory = { words, wide, arena: {}, readPoint, writePoint, readPointOffset } as unknown as SharedMemory
  // Explore only the words in use, because each state copies them and uses them as its key.
  const explored = [words.subarray(AT, AT + PARTITION_WRITTEN_AT + 2 * POINT_WORDS), words.subarray(BELL)]
  return { memory, words, explored }
}

it('every write is covered by a later scheduled sync', () => {
  const { memory, words, explored } = smallMemory()
  const write = (): void => {
    const shared = new SharedPartition(memory, SLOT)
    const syncState = new SyncState(memory, SLOT)
    for (let offset = 1; offset <= 2; offset++) {
      shared.moveWritten(0, offset, offset)
      if (!syncState.setSyncScheduled()) continue
      setBit(words, BITS, SLOT)
      ring(words, BELL)
    }
  }
  // Mirrors `SyncLoop`: a ready bit triggers a sync, and the sync clears the "scheduled" flag before it reads the written point.
  const sync = (): number => {
    const shared = new SharedPartition(memory, SLOT)
    const syncState = new SyncState(memory, SLOT)
    const ready = new SlotBits(words, BITS)
    ready.include(SLOT)
    for (let synced = 0, syncs = 0; ; syncs++) {
      if (synced === 2) return syncs
      while (!ready.take(() => {})) sleepUntilRung(words, BELL, () => ready.hasAny)
      if (!syncState.isSyncScheduled) continue
      syncState.takeSyncScheduled()
      synced = shared.written.offset
    }
  }
  const states = explore({
    sides: [
      { name: 'writer', run: write },
      { name: 'sync thread', run: sync },
    ],
    words: explored,
  })
  expect(states).toBeGreaterThan(300)
})

it('a truncation always detects a concurrent sync failure, even if the syncing thread did not hold the partition', () => {
  const { memory, explored } = smallMemory()
  // Mirrors `SyncLoop`, which does not touch the files while a truncation is pending.
  const sync = (): boolean => {
    const syncState = new SyncState(memory, SLOT)
    const isRunning = syncState.beginWork()
    if (isRunning) syncState.noteFailedSync()
    syncState.endWork()
    return isRunning
  }
  const cut = (): boolean => {
    const syncState = new SyncState(memory, SLOT)
    syncState.setTruncateWanted({ code: 'ENOSPC' })
    syncState.waitWhileBusy()
    return syncState.hasNotedFailedSync
  }
  const found = new Set<unknown>()
  explore({
    sides: [
      { name: 'sync thread', run: sync },
      { name: 'writer', run: cut },
    ],
    words: explored,
    atEnd: ([hasFailed, isKnown]) => {
      expect(isKnown).toBe(hasFailed)
      found.add(isKnown)
    },
  })
  expect(found.size).toBe(2)
})

it.each([
  { beside: 'the sync thread holds the partition', isHeld: true },
  { beside: 'an earlier update is still pending', isHeld: false },
])('the newest value of the first offset is published to other processes while $beside', ({ isHeld }) => {
  const { memory, words, explored } = smallMemory()
  if (isHeld) words[AT + PARTITION_SYNC_STATE_AT] = SYNC_HELD
  else for (const at of [FIRST, AT + PARTITION_PUBLISH_WANTED_AT, BITS, CONTROL]) words[at] = 1
  const publish = (): void => {
    const first = Atomics.load(words, FIRST)
    Atomics.store(words, PUBLISHED, first)
    // The doorbell is rung here only so that the test's writer can finish.
    if (first === 2) ring(words, BELL)
  }
  const callWriter = (): void => {
    setBit(words, BITS, SLOT)
    Atomics.add(words, CONTROL, 1)
    ring(words, BELL)
  }
  const host = (): void => {
    Atomics.store(words, FIRST, 2)
    new SharedPartition(memory, SLOT).setPublishWanted()
    callWriter()
  }
  const sync = (): void => {
    const shared = new SharedPartition(memory, SLOT)
    publish()
    new SyncState(memory, SLOT).release()
    if (shared.isPublishWanted) callWriter()
  }
  // The high watermark is constant here. Skipping its eight loads keeps the search small.
  const still = { ...memory, readPoint: (_selectAt: number, _copiesAt: number, into: Point) => into }
  // The writer keeps no relevant state between calls, so one instance serves all interleavings.
  const partition = new PartitionWriter(
    { memory: still, watermarks: { publish } } as never,
    { slot: SLOT, durability: 'memory', directory: 't/0', watermark: {} } as never,
  )
  const write = (): void => {
    const attention = new SlotBits(words, BITS)
    attention.include(SLOT)
    let seen = 0
    const hasWork = (): boolean => Atomics.load(words, CONTROL) !== seen || Atomics.load(words, PUBLISHED) === 2
    while (Atomics.load(words, PUBLISHED) !== 2) {
      if (!hasWork()) sleepUntilRung(words, BELL, hasWork)
      seen = Atomics.load(words, CONTROL)
      attention.take(() => {
        if (partition.maybePublish()) partition.syncState.release()
      })
    }
  }
  explore({
    sides: [
      { name: 'host', run: host },
      ...(isHeld ? [{ name: 'sync thread', run: sync }] : []),
      { name: 'writer', run: write },
    ],
    words: explored,
    atEnd: () => expect(words[PUBLISHED]).toBe(2),
    statesMax: 3_000_000,
  })
})
