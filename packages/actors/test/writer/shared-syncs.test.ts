import fs from 'node:fs'
import path from 'node:path'
import { loadState, segmentFileName } from '@walrus-log/core'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { SyncState } from '#actors/log/common/sync-state.js'
import { temporaryDirectory } from '../../../core/test/support/temporary.js'
import { pretendWorkerThread } from '../support/interleave.js'
import { replace } from '../support/replace.js'
import { directoryOf, ManyPartitions, SLOTS } from './many-partitions.js'

let restore: () => void
beforeAll(() => {
  restore = pretendWorkerThread()
})
afterAll(() => restore())

const ALL_ACKNOWLEDGED = SLOTS.map(() => 'acknowledged')
const CHECKPOINT_MS = 10_000

/** Simulates a failed sync of partition 0 by the sync thread. Pages have been lost, but the writer has not been notified yet. */
function failConcurrentSync(log: ManyPartitions): void {
  log.disk.coming.set('sync error', 0)
  const segment = log.disk.open(path.join(directoryOf(0), segmentFileName(0)), 'write')
  expect(() => segment.sync()).toThrow('the sync failed')
  new SyncState(log.threads.memory, 0).noteFailedSync()
}

describe('partitions that are waiting for a sync at the same time', () => {
  it('share one sync, and their records survive a power failure', () => {
    const log = new ManyPartitions()
    expect(log.rounds(1)).toBe(SLOTS.length)
    log.enter()
    expect([log.tickets, log.pass()]).toEqual([SLOTS.length, ALL_ACKNOWLEDGED])
    log.expectAllAfterPowerFailure()
  })

  it('share one sync again after the sync thread has sealed their segments', () => {
    const log = new ManyPartitions().enter()
    // The 51st record starts a new segment.
    expect(log.rounds(37)).toBe(1)
    expect(log.shared(0).sealedCount).toBe(1)
    log.expectAllAfterPowerFailure()
  })

  it('publish their watermarks with one write, before any batch is acknowledged', () => {
    const watermarks = path.join(temporaryDirectory(), 'watermarks')
    fs.writeFileSync(watermarks, new Uint8Array(4096))
    const log = new ManyPartitions({ watermarks }).enter()
    const offsets = (): number[] => SLOTS.map((slot) => log.shared(slot).durableOffset)
    const atWrites: number[][] = []
    const { writeSync } = fs
    const spy = vi.spyOn(fs, 'writeSync').mockImplementation((...args) => {
      atWrites.push(offsets())
      return writeSync(...args)
    })
    onTestFinished(() => spy.mockRestore())
    log.pass()
    expect([atWrites, offsets()]).toEqual([[[15, 15, 15, 15]], [16, 16, 16, 16]])
  })

  it('join the write-ahead log only as far as the open file limit allows', () => {
    const log = new ManyPartitions({ filesMax: 7 })
    log.rounds(15)
    expect(log.tickets).toBe(3)
  })

  it('stay in the write-ahead log when a trim stores a new first offset', () => {
    const log = new ManyPartitions().enter()
    log.threads.request('raiseFirstOffset', 0, 5)
    log.threads.request('raiseFirstOffset', 0, 3)
    log.rounds(1)
    log.expectAllAfterPowerFailure()
    expect(loadState(log.disk, directoryOf(0)).offsetFirst).toBe(5)
  })

  it('sync their own segments if the write-ahead log fails', () => {
    const log = new ManyPartitions().enter()
    log.disk.coming.set('write error', SLOTS.length)
    expect(log.pass()).toEqual(ALL_ACKNOWLEDGED)
    expect(log.disk.counts.get('write error')).toBe(1)
    log.expectAllAfterPowerFailure()
  })
})

describe('a checkpoint', () => {
  it('keeps the old write-ahead log file until the sync thread is done, while appends continue', () => {
    const log = new ManyPartitions().enter()
    log.nowMs += CHECKPOINT_MS
    for (let pass = 0; pass < 5; pass++) expect(log.pass()).toEqual(ALL_ACKNOWLEDGED)
    expect(log.walFiles).toHaveLength(2)
    log.expectAllAfterPowerFailure()
  })

  it('of an idle log removes all write-ahead log tickets and files, and lets the writer sleep', () => {
    const log = new ManyPartitions().enter()
    expect(log.threads.sleepMsMax).toBe(CHECKPOINT_MS)
    log.nowMs += CHECKPOINT_MS
    log.threads.settle()
    expect([log.tickets, log.walFiles, log.threads.sleepMsMax]).toEqual([0, [], undefined])
    log.expectAllAfterPowerFailure()
  })

  it('restores a segment from the write-ahead log if syncing that segment fails', () => {
    const log = new ManyPartitions().enter()
    log.nowMs += CHECKPOINT_MS
    log.threads.turn('writer')
    log.disk.coming.set('sync error', 0)
    log.threads.settle()
    expect(log.disk.counts.get('page dropped')).toBeGreaterThan(0)
    log.nowMs += CHECKPOINT_MS
    log.threads.settle()
    expect([log.tickets, log.walFiles, log.pass()]).toEqual([0, [], ALL_ACKNOWLEDGED])
    log.expectAllAfterPowerFailure()
  })

  it("does not trust the writer's sync if a concurrent sync failed", () => {
    const log = new ManyPartitions().enter()
    failConcurrentSync(log)
    log.threads.request('setDurability', 0, 'disk')
    log.nowMs += CHECKPOINT_MS
    log.threads.settle()
    log.expectAllAfterPowerFailure()
  })

  it("makes the writer refuse newly written records if the checkpoint's sync reports that their pages were lost", () => {
    const log = new ManyPartitions().enter()
    // The idle partitions start to leave the write-ahead log, so their next writes are not copied to it.
    log.nowMs += CHECKPOINT_MS
    log.threads.turn('writer')
    log.disk.trace = (line) => {
      if (!/^\d+ sync /.test(line)) return
      log.disk.trace = undefined
      failConcurrentSync(log)
    }
    const fates = log.pass()
    log.expectAllAfterPowerFailure()
    expect(fates).toEqual(['refused', ...ALL_ACKNOWLEDGED.slice(1)])
  })
})

describe('the write-ahead log', () => {
  it("is removed on a clean close, along with the partitions' tickets", () => {
    const log = new ManyPartitions().enter()
    log.threads.stop()
    expect([log.tickets, log.walFiles]).toEqual([0, []])
    log.expectAllAfterPowerFailure()
  })

  it('is replayed during close if a sync has failed', () => {
    const log = new ManyPartitions().enter()
    failConcurrentSync(log)
    log.threads.stop()
    expect([log.tickets, log.walFiles]).toEqual([0, []])
    log.expectAllAfterPowerFailure()
  })

  it('releases the ticket of a partition that is closed on its own', () => {
    const log = new ManyPartitions().enter()
    log.threads.request('close', 0)
    expect(log.tickets).toBe(SLOTS.length - 1)
    log.expectAllAfterPowerFailure()
  })

  it('is replayed and removed by the new writer after a writer dies', () => {
    const log = new ManyPartitions().enter()
    log.threads.die()
    log.threads.succeed()
    expect([log.tickets, log.walFiles]).toEqual([0, []])
    log.enter().expectAllAfterPowerFailure()
  })

  it("refuses a dead writer's unsynced records in a partition whose sync fails during replay", () => {
    const log = new ManyPartitions().enter()
    log.disk.meanwhile = { calls: SLOTS.length, action: () => log.threads.die() }
    for (const sender of log.senders) sender.send(1, 600, true)
    log.threads.turn('writer')
    log.disk.coming.set('sync error', 0)
    log.threads.succeed()
    log.threads.settle()
    log.expectAllAfterPowerFailure()
    expect(log.senders.map(({ batches }) => batches.at(-1)!.fate)).toEqual(['refused', ...ALL_ACKNOWLEDGED.slice(1)])
  })

  it('reports an unknown outcome if a partition cannot stop using the write-ahead log because the disk is full', () => {
    const log = new ManyPartitions().enter()
    const open = log.disk.open.bind(log.disk)
    replace(log.disk, 'open', (file, mode) => {
      if (file.includes('.wal')) throw Object.assign(new Error('no room'), { code: 'ENOSPC', syscall: 'open' })
      return open(file, mode)
    })
    log.disk.coming.set('short write', 0)
    expect(log.pass()).toEqual(['unknown', ...ALL_ACKNOWLEDGED.slice(1)])
  })
})
