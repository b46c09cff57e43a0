import { describe, expect, it } from 'vitest'
import { backupLog } from '#core/backup/backup-log.js'
import { PinnedPartition } from '#core/backup/pinned-partition.js'
import { runsToMerge } from '#core/compaction/merge-segments.js'
import { beginFiller } from '#core/compaction/thin-batch.js'
import type { SegmentIndex } from '#core/format/index-file.js'
import { BATCH_HEADER_BYTES, BATCH_RECORD_COUNT_AT } from '#core/format/layout.js'
import { Region } from '#core/format/region.js'
import { beginPartition } from '#core/log/begin-partition.js'
import { ensureLogId } from '#core/log/log-id.js'
import { loadProducers } from '#core/log/producers/producer-file.js'
import { producersAt } from '#core/log/producers/producers-at.js'
import { findReadable } from '#core/log/readable-end.js'
import { removeTrimmed } from '#core/log/retention/trim.js'
import { writeState } from '#core/log/state-file.js'
import { TopicStore } from '#core/log/topics/topic-store.js'
import { loadIndex } from '#core/segment/seal.js'
import { indexFileName, segmentBases, segmentFileName } from '#core/segment/segment-name.js'
import type { FileSystem } from '#core/storage/file-system.js'
import { verifyPartition } from '#core/verify/verify-partition.js'
import { appendKeyed, compact, KeyedReader, type KeyedRecord, readKeyed } from '../support/keyed.js'
import { openPartition, START_MS } from '../support/partition.js'
import { randomOf } from '../support/random.js'
import { SimulatedDisk } from '../support/simulated-disk.js'
import { strideOf } from '../support/stride.js'

const [LOG, BACKUP] = ['/disk/log', '/disk/backup']
const [PARTITION, COPY] = [`${LOG}/t/0`, `${BACKUP}/t/0`]
const NAMED = 2 ** 52 + 5
const END = 16
/** The offsets that survive compaction, and the segments that hold them. */
const LIVE = [0, 10, 12, 13, 14, 15]
const MERGED = [0, 2, 10, 12, 14]

const open = (fs: FileSystem, options = {}) =>
  openPartition(PARTITION, { fs, segmentEntries: 2, producersSince: 0, ...options })
const merge = (fs: FileSystem) => compact(PARTITION, { openBaseOffset: 14 }, { fs })
const basesIn = (fs: FileSystem, directory = PARTITION) => segmentBases(fs.list(directory))
const liveOf = (records: KeyedRecord[]) => records.map(({ offset }) => offset).filter((offset) => LIVE.includes(offset))
const backUp = (fs: FileSystem) => [...backupLog({ fs, directory: LOG, target: BACKUP, verify: true, nowMs: 1 })]

function expectWhole(fs: FileSystem, directory: string): void {
  expect(verifyPartition(fs, { topic: 't', partition: 0, directory }).findings).toEqual([])
  for (const from of [0, 5, 8])
    expect(liveOf(readKeyed(directory, from, END, fs))).toEqual(LIVE.filter((offset) => offset >= from))
}

const original = new SimulatedDisk()
for (const directory of [LOG, BACKUP]) original.makeDirectory(directory)
ensureLogId(original, LOG, '1'.repeat(32))
new TopicStore(original, LOG).open('t', {}, { durability: 'disk' }, 1)
const filled = open(original)
for (let n = 0; n < END; n++) {
  const origin = { timestampMs: START_MS + n, ...(n < 5 && { producerId: NAMED, sequenceFirst: n }) }
  appendKeyed(filled, [{ key: n === 0 || n === 10 ? `once ${n}` : 'often', value: `${n}` }], origin)
}
filled.close()
open(original).close()
const fresh = (): SimulatedDisk => original.clone(randomOf(1))

/** Runs `action` once for each of its calls of the file system, with `other` running just before that call. */
function interleave(
  prepare: () => SimulatedDisk,
  action: (fs: FileSystem, disk: SimulatedDisk) => unknown,
  other: (disk: SimulatedDisk) => unknown,
  check: (disk: SimulatedDisk) => void = () => {},
  stride = 1,
): void {
  for (let call = 1, left = 0; left <= 0; call += stride) {
    const disk = prepare()
    left = call
    const fs = new Proxy(disk, {
      get(_, name) {
        const member = Reflect.get(disk, name)
        if (typeof member !== 'function') return member
        return (...args: unknown[]) => {
          if (--left === 0) other(disk)
          return member.apply(disk, args)
        }
      },
    })
    action(fs, disk)
    check(disk)
  }
}

describe('merging empty segments', () => {
  it('keeps the number of files and their size level, however many producers come and go', () => {
    const disk = new SimulatedDisk()
    const log = open(disk)
    appendKeyed(log, [{ key: 'first', value: '' }])
    const sizes = [0, 1, 2].map((round) => {
      for (let n = 0; n < 20; n++) {
        appendKeyed(log, [{ key: 'often', value: '' }], { producerId: NAMED + 20 * round + n, producerEpoch: 0 })
        log.producers.forgetUnnamed(log.offsetNext - 4)
      }
      compact(PARTITION, log, { fs: disk })
      return [disk.list(PARTITION).length, loadIndex(disk, PARTITION, 2)!.dataBytes]
    })
    expect(sizes).toEqual([sizes[0], sizes[0], sizes[0]])
    expect(basesIn(disk)).toEqual([0, 2, 58, 60])
  })

  it("keeps the producers' sequences, and the latest time for retention", () => {
    const disk = fresh()
    const producers = loadProducers(disk, PARTITION, 10)
    merge(disk)
    expect(basesIn(disk)).toEqual(MERGED)
    expect(merge(disk).rewritten).toBe(0)
    expect(loadIndex(disk, PARTITION, 2)!.timestampMax).toBe(START_MS + 9)
    expect(producers).toHaveLength(1)
    expect(loadProducers(disk, PARTITION, 10)).toEqual(producers)
    for (const name of disk.list(PARTITION)) if (name.endsWith('.producers')) disk.remove(`${PARTITION}/${name}`)
    expect(open(disk).producers.lastSequence(NAMED)).toBe(4)
  })

  it('begins another segment before one would span more than 2^30 offsets', () => {
    const empty = [0, 1, 2, 3, 4].map(
      (n) => ({ baseOffset: n * 2 ** 29, recordCount: 2 ** 29, dataBytes: 160 }) as SegmentIndex,
    )
    expect(runsToMerge(empty)).toEqual([empty.slice(0, 2), empty.slice(2, 4)])
  })

  it.each([false, true])('may happen at any step of a read (skip: %s)', (skip) => {
    for (const from of [0, 5]) {
      const read = (fs: FileSystem): void => {
        const reader = new KeyedReader(PARTITION, from, fs, { skip })
        while (reader.fill(END));
        expect(liveOf(reader.records)).toEqual(LIVE.filter((offset) => offset >= from))
      }
      interleave(fresh, read, merge)
    }
  })

  it('allows a read, a check and a restart of the writer at each of its steps', () => {
    interleave(
      fresh,
      merge,
      (disk) => {
        expectWhole(disk, PARTITION)
        open(disk, { isExclusive: false }).close()
      },
      (disk) => expect(basesIn(disk)).toEqual(MERGED),
    )
  })

  it.each([false, true])(
    'may overlap a backup in any way (onto an earlier backup: %s)',
    { tags: 'deep' },
    (hasEarlier) => {
      const start = fresh()
      if (hasEarlier) backUp(start)
      const prepare = () => start.clone(randomOf(1))
      const check = (disk: SimulatedDisk): void => {
        if (disk.exists(COPY)) expectWhole(disk, COPY)
        backUp(disk)
        expect(basesIn(disk, COPY)).toEqual(basesIn(disk))
      }
      interleave(prepare, backUp, merge, check, strideOf(7))
      interleave(prepare, merge, backUp, check, strideOf(7))
    },
  )

  it('is finished after a power failure at any step, also by a replica that starts over', { tags: 'deep' }, () => {
    for (let call = 1, isDone = false; !isDone; call++) {
      const disk = fresh()
      disk.dieAt = call
      try {
        merge(disk)
        isDone = true
      } catch {}
      disk.dieAt = Number.POSITIVE_INFINITY
      disk.losePower(randomOf(call))
      expectWhole(disk, PARTITION)
      const replica = disk.clone(randomOf(call))
      beginPartition(replica, PARTITION, { offset: 0, producers: [], offsetPurged: 0 })
      expect(open(replica).offsetNext).toBe(0)
      open(disk).close()
      merge(disk)
      expect(basesIn(disk)).toEqual(MERGED)
      expectWhole(disk, PARTITION)
    }
  })

  it('is noticed by a cut that could not hold the merged segments open', () => {
    const disk = fresh()
    backUp(disk)
    const pinned = new PinnedPartition(disk, PARTITION, { left: 0, bytesLeft: 0 })
    pinned.pin((base) => (base === 4 ? undefined : COPY))
    expect(pinned.isRewritten()).toBe(false)
    merge(disk)
    expect(pinned.isRewritten()).toBe(true)
  })

  it('does not overflow a filler in a replica that has received several merged segments', () => {
    const disk = new SimulatedDisk()
    const log = open(disk, { segmentEntries: Number.MAX_SAFE_INTEGER })
    const [wide, filler] = [Region.allocate(BATCH_HEADER_BYTES), Region.allocate(BATCH_HEADER_BYTES)]
    wide.u32[BATCH_RECORD_COUNT_AT >>> 2] = 2 ** 30
    beginFiller(wide, 0, filler)
    for (let n = 0; n < 5; n++) log.appendBatch(filler, 0)
    for (let n = 0; n < 3; n++) {
      if (n > 0) log.roll()
      appendKeyed(log, [{ key: 'often', value: `${n}` }])
    }
    expect(compact(PARTITION, log, { fs: disk }).rewritten).toBe(1)
    expect(readKeyed(PARTITION, 0, log.offsetNext, disk).map(({ value }) => value)).toEqual(['1', '2'])
  })
})

describe('a merge whose removals were only partly durable', () => {
  /** Yields a disk for each subset of the merged segments' logs and indexes. */
  function* interrupted(): Generator<SimulatedDisk> {
    const start = fresh()
    const remove = start.remove.bind(start)
    start.remove = (file) => (file.endsWith('.log') ? expect.unreachable() : remove(file))
    expect(() => merge(start)).toThrow()
    const names = [4, 6, 8].flatMap((base) => [segmentFileName(base), indexFileName(base)])
    for (let subset = 0; subset < 2 ** names.length; subset++) {
      const disk = start.clone(randomOf(1))
      for (const [bit, name] of names.entries()) if (subset & (1 << bit)) disk.remove(`${PARTITION}/${name}`)
      yield disk
    }
  }

  it('hides nothing from a read-only process', () => {
    for (const fs of interrupted()) {
      const place = { fs, directory: PARTITION, partition: 0, watermark: undefined, isLive: false, skip: false }
      expect(findReadable(place).offset).toBe(END)
      // After a power failure, the watermark may be stale. The last batch then has no later one to confirm it.
      const stale = { offset: 5, baseOffset: 4, position: 0, offsetFirst: 0, opening: 1, isSynced: true }
      const watermark = { ...stale, leaseEpoch: filled.leaseEpoch }
      expect(findReadable({ ...place, watermark, isTailProvisional: true }).offset).toBe(END - 1)
      expect(findReadable({ ...place, watermark }).offset).toBe(END)
      expect(producersAt(fs, PARTITION, 9)).toHaveLength(1)
      expectWhole(fs, PARTITION)
    }
  })

  it('leaves no hole after a trim', () => {
    for (const disk of interrupted()) {
      writeState(disk, PARTITION, { offsetFirst: 7 })
      removeTrimmed(disk, PARTITION, 14)
      open(disk).close()
      expect(liveOf(readKeyed(PARTITION, 7, END, disk))).toEqual(LIVE.slice(1))
    }
  })
})
