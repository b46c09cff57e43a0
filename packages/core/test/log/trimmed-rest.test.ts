import fs from 'node:fs'
import path from 'node:path'
import { describe, expect, test } from 'vitest'
import { PinnedPartition } from '#core/backup/pinned-partition.js'
import { encodeBatch } from '#core/format/batch-encoder.js'
import { Region } from '#core/format/region.js'
import { dropHalfBegun } from '#core/log/begin-partition.js'
import type { PartitionLog } from '#core/log/partition-log.js'
import { decideRetention } from '#core/log/retention/trim.js'
import { checkState } from '#core/log/state-file.js'
import { effectiveSegmentBytes } from '#core/log/topics/segment-size.js'
import { TopicStore } from '#core/log/topics/topic-store.js'
import { segmentBases, segmentFileName } from '#core/segment/segment-name.js'
import { SegmentReader } from '#core/segment/segment-reader.js'
import type { FileSystem } from '#core/storage/file-system.js'
import { NodeFileSystem } from '#core/storage/node-file-system.js'
import { appendSynced, openPartition, readValues, START_MS } from '../support/partition.js'
import { checkPowerFailures } from '../support/power-failures.js'
import { randomOf } from '../support/random.js'
import { SimulatedDisk } from '../support/simulated-disk.js'
import { temporaryDirectory } from '../support/temporary.js'
import { DIRECTORY, open, PRODUCER, trimAll, write } from '../support/trimmed-partition.js'

const RECORDS = 6
const MIB = 2 ** 20

/** Writes a sealed and an open segment. */
function written(disk: FileSystem, directory = DIRECTORY): PartitionLog {
  const log = open(disk, directory)
  while (log.offsetNext < RECORDS) {
    write(log, 1)
    log.sync()
    log.acknowledgedOffset = log.offsetNext
  }
  return log
}

describe.each([
  ['with room', Number.POSITIVE_INFINITY],
  ['without a free byte', 0],
])('a trim of all records on a disk %s', (_, bytesFree) => {
  test("removes their segments, and keeps the next offset and the producers' sequences", () => {
    const disk = new SimulatedDisk()
    const log = written(disk)
    disk.bytesFree = bytesFree
    trimAll(disk, log)
    expect(segmentBases(disk.list(DIRECTORY)).filter((base) => base < RECORDS)).toEqual([])
    disk.losePower(randomOf(1))
    const again = open(disk, DIRECTORY, RECORDS)
    expect(again.producers.lastSequence(PRODUCER)).toBe(RECORDS - 1)
    expect(appendSynced(again, 'next')).toBe(RECORDS)
  })

  test('leaves a log that opens at the same offset, wherever the process or the power fails', () => {
    for (let calls = 0, isDone = false; !isDone; calls++) {
      for (let seed = 0; seed < 4; seed++) {
        const disk = new SimulatedDisk()
        const log = written(disk)
        disk.bytesFree = bytesFree
        disk.callsLeft = calls
        try {
          trimAll(disk, log)
        } catch (error) {
          if (!disk.isDead) throw error
        }
        isDone = !disk.isDead
        if (seed === 0) disk.restart()
        else disk.losePower(randomOf(4 * calls + seed))
        const place = `after ${calls} calls, seed ${seed}`
        // Another program has taken whatever the trim has freed.
        disk.bytesFree = bytesFree
        dropHalfBegun(disk, DIRECTORY)
        const full = open(disk, DIRECTORY, RECORDS)
        expect(full.producers.lastSequence(PRODUCER), place).toBe(RECORDS - 1)
        full.close()
        disk.bytesFree = Number.POSITIVE_INFINITY
        open(disk, DIRECTORY, RECORDS).close()
        checkState(disk, DIRECTORY)
        const again = open(disk, DIRECTORY, RECORDS)
        expect(readValues(DIRECTORY, again, disk), place).toHaveLength(again.offsetFirst === 0 ? RECORDS : 0)
        expect(again.producers.lastSequence(PRODUCER), place).toBe(RECORDS - 1)
        expect(appendSynced(again, 'next'), place).toBe(RECORDS)
      }
    }
  })
})

describe('a trim on a disk without a free byte keeps the sequences of many producers', () => {
  function trimmed(producers: number, batches: number, segmentEntries: number) {
    const disk = new SimulatedDisk()
    const options = { fs: disk, segmentEntries, producersSince: 0 }
    const log = openPartition(DIRECTORY, options)
    for (let index = 0; index < producers * batches; index++) {
      const [producerId, sequenceFirst] = [PRODUCER + (index % producers), Math.floor(index / producers)]
      const origin = { producerId, producerEpoch: 1, sequenceFirst, timestampMs: START_MS }
      log.appendBatch(encodeBatch([{ value: new Uint8Array(500) }], origin).region, 0)
    }
    log.sync()
    disk.bytesFree = 0
    trimAll(disk, log)
    const isFreed = (): boolean => segmentBases(disk.list(DIRECTORY)).every((base) => base === log.offsetNext)
    function expectSequences(): void {
      disk.losePower(randomOf(1))
      const table = openPartition(DIRECTORY, options).producers
      for (let id = PRODUCER; id < PRODUCER + producers; id++) expect(table.lastSequence(id)).toBe(batches - 1)
    }
    return { disk, log, isFreed, expectSequences }
  }

  test.each([
    ['without their older batches', 140, 4, 1000],
    ['in the space of an earlier segment', 300, 2, 400],
  ])('%s', (_, producers, batches, segmentEntries) => {
    const { isFreed, expectSequences } = trimmed(producers, batches, segmentEntries)
    expect(isFreed()).toBe(true)
    expectSequences()
  })

  test('by waiting for room if nothing else can go', () => {
    const { disk, log, isFreed, expectSequences } = trimmed(300, 1, 1000)
    expect(isFreed()).toBe(false)
    disk.bytesFree = 16 * 1024
    trimAll(disk, log)
    expect(isFreed()).toBe(true)
    expectSequences()
  })
})

describe('the last trimmed segment', () => {
  const disk = new NodeFileSystem()
  function begun() {
    const directory = path.join(temporaryDirectory(), '0')
    return { directory, log: written(disk, directory), file: path.join(directory, segmentFileName(4)) }
  }

  test.skipIf(process.platform === 'win32')(
    'is freed while it is open, and its readers find it missing, not damaged',
    () => {
      const { directory, log, file } = begun()
      const region = Region.allocate(4096)
      const [inside, atEnd] = [5, RECORDS].map((offset) => {
        const reader = new SegmentReader(disk, directory)
        let next = reader.locate(4)
        while (next.offset < offset) next = reader.fill(next, region, offset, true).next
        return { reader, next }
      })
      const pinned = new PinnedPartition(disk, directory, { left: 16, bytesLeft: 0 })
      pinned.pin(() => undefined)
      const copied = pinned.fs.open(file, 'read')
      const held = disk.open(file, 'read')
      trimAll(disk, log)
      appendSynced(log, 'next')
      expect(held.size()).toBe(0)
      const missing = expect.objectContaining({ code: 'ENOENT' })
      expect(() => inside.reader.fill(inside.next, region, log.offsetNext, true)).toThrow(missing)
      expect(() => copied.read(region.u8, 0, 64, 0)).toThrow(missing)
      expect(atEnd.reader.fill(atEnd.next, region, log.offsetNext, true).next.offset).toBe(RECORDS + 1)
      for (const each of [inside.reader, atEnd.reader, pinned, held, log]) each.close()
    },
  )

  test('stays intact in a copy that is a hard link', () => {
    const { directory, log, file } = begun()
    const link = path.join(directory, '../link')
    fs.linkSync(file, link)
    trimAll(disk, log)
    log.close()
    expect(fs.existsSync(file)).toBe(false)
    expect(fs.statSync(link).size).toBeGreaterThan(4000)
  })
})

test('a large segment expires even if it is the newest, and the disk had no room for its index', () => {
  const disk = new SimulatedDisk()
  const log = written(disk)
  disk.bytesFree = 0
  log.rollEvenIfFull()
  const end = { baseOffset: RECORDS, position: log.positionWritten, offset: RECORDS }
  const planAt = (nowMs: number, restBytes: number) =>
    decideRetention(disk, DIRECTORY, end, { ms: 1000 }, { nowMs }, restBytes)
  expect(planAt(START_MS + 999, 0)).toEqual({ offsetFirst: 0, dueMs: START_MS + 1000 })
  expect(planAt(START_MS + 1000, 0).offsetFirst).toBe(RECORDS)
  expect(planAt(START_MS + 1000, MIB).offsetFirst).toBe(0)
})

function topicOnFullDisk() {
  const disk = new SimulatedDisk()
  const store = new TopicStore(disk, '/log')
  const before = store.open('events', {}, { durability: 'disk' }, 1)
  disk.bytesFree = 0
  return { disk, store, before }
}

test('a retention is set on a full disk, and a power failure leaves the old or the new settings', () => {
  const { disk, store, before } = topicOnFullDisk()
  const changed = { ...before, retention: { ms: 1000 } }
  checkPowerFailures(
    disk,
    () => store.replace(changed),
    (after, isDone) =>
      expect(isDone ? [changed] : [before, changed]).toContainEqual(new TopicStore(after, '/log').get('events')),
  )
})

test('no other setting is changed on a full disk', () => {
  const { store, before } = topicOnFullDisk()
  expect(() => store.replace({ ...before, durability: 'os' })).toThrow('the disk is full')
  expect(store.get('events')).toEqual(before)
})

test.each([{ ms: 10 * 365 * 86_400_000 }, { bytes: 2 ** 40 }])(
  'a first retention of %j fits on a full disk',
  (retention) => {
    const { store, before } = topicOnFullDisk()
    store.replace({ ...before, retention })
    expect(store.get('events').retention).toEqual(retention)
  },
)

test('a retention is refused on a full disk if the file would have to grow', () => {
  const { store, before } = topicOnFullDisk()
  expect(() => store.replace({ ...before, retention: { ms: 2 ** 40, bytes: 2 ** 40 } })).toThrow('the disk is full')
  expect(store.get('events')).toEqual(before)
})

test('a retention is refused on a full disk if the settings take more than one sector', () => {
  const { disk, store, before } = topicOnFullDisk()
  disk.bytesFree = 512
  const file = disk.open('/log/events/topic.json', 'write')
  file.write(Buffer.alloc(512, '\n'), 0, 512, file.size())
  disk.bytesFree = 0
  expect(() => store.replace({ ...before, retention: { ms: 1000 } })).toThrow('the disk is full')
  expect(store.get('events')).toEqual(before)
})

test('a retention is not written in place if its file fails for another reason than a full disk', () => {
  const disk = new SimulatedDisk()
  const store = new TopicStore(disk, '/log')
  const before = store.open('events', {}, { durability: 'disk' }, 1)
  disk.rename = () => {
    throw Object.assign(new Error('the disk has failed'), { code: 'EIO' })
  }
  expect(() => store.replace({ ...before, retention: { ms: 1000 } })).toThrow('the disk has failed')
  expect(store.get('events')).toEqual(before)
})

test.each([
  [512 * MIB, undefined, 1e12, 512 * MIB],
  [512 * MIB, 40 * MIB, 1e12, 10 * MIB],
  [512 * MIB, 1000, 1e12, MIB],
  [512 * MIB, undefined, 192 * MIB, 6 * MIB],
  [64 * MIB, 1000, 192 * MIB, 64 * MIB],
])(
  'segments of %d bytes, with a retention of %s on a disk of %d, are rolled at %d',
  (segmentBytes, bytes, disk, size) => {
    expect(effectiveSegmentBytes({ segmentBytes, retention: { bytes } }, disk)).toBe(size)
  },
)
