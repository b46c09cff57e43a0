import path from 'node:path'
import { expect, test } from 'vitest'
import { Region } from '#core/format/region.js'
import { findReadable } from '#core/log/readable-end.js'
import { writeState } from '#core/log/state-file.js'
import { WalSegmentReader } from '#core/log/wal/wal-reader.js'
import { segmentFileName } from '#core/segment/segment-name.js'
import { append, appendSynced, openPartition, readValues } from '../support/partition.js'
import { randomOf } from '../support/random.js'
import { SimulatedDisk } from '../support/simulated-disk.js'
import { WalFixture } from '../support/wal-fixture.js'

const DIRECTORY = path.resolve('/log/t/0')
const VALUES = Array.from({ length: 12 }, (_, index) => `${index}`.padEnd(700, '.'))

/** Writes a log that acknowledges each record without a sync. With `segmentEntries`, full segments are left unsealed. */
function unsyncedLog(segmentEntries = 1000) {
  const fs = new SimulatedDisk()
  const log = openPartition(DIRECTORY, { fs, segmentEntries, segmentBytes: 65_536, onRolled() {} })
  for (const value of VALUES) {
    append(log, value)
    log.acknowledgedOffset = log.offsetNext
  }
  return { fs, log }
}

/** Where a read-only process finds the end, if the offsets below `synced` are known to be synced. */
function readableEnd(fs: SimulatedDisk, synced = 0): number {
  const watermark = {
    offset: synced,
    baseOffset: 0,
    position: 0,
    offsetFirst: 0,
    leaseEpoch: 0,
    opening: 1,
    isSynced: true,
  }
  return findReadable({
    fs,
    directory: DIRECTORY,
    partition: 0,
    watermark,
    isLive: false,
    skip: false,
    mayBeUnsynced: true,
  }).offset
}

function overwrite(fs: SimulatedDisk, directory: string, position: number, bytes: Uint8Array): void {
  fs.open(path.join(directory, segmentFileName(0)), 'write').write(bytes, 0, bytes.length, position)
}

test.each([1000, 5])(
  'strict mode opens an unsynced topic after any power failure, with %i records per segment',
  (entries) => {
    let refusedOtherwise = 0
    for (let seed = 0; seed < 30; seed++) {
      const { fs } = unsyncedLog(entries)
      fs.syncDirectory(DIRECTORY)
      fs.losePower(randomOf(seed))
      try {
        openPartition(DIRECTORY, { fs: fs.clone() })
      } catch {
        refusedOtherwise++
      }
      const readable = readableEnd(fs.clone())
      const log = openPartition(DIRECTORY, { fs, mayBeUnsynced: true })
      expect(readable, `seed ${seed}`).toBe(log.offsetNext)
      expect(readValues(DIRECTORY, log, fs), `seed ${seed}`).toEqual(VALUES.slice(0, log.offsetNext))
    }
    expect(refusedOtherwise).toBeGreaterThan(0)
  },
)

test('strict mode opens an unsynced topic with idempotent producers after a power failure between a trim and a seal', () => {
  for (let seed = 0; seed < 200; seed++) {
    const { fs } = unsyncedLog(5)
    fs.syncDirectory(DIRECTORY)
    writeState(fs, DIRECTORY, { offsetFirst: 6 })
    fs.losePower(randomOf(seed))
    const open = () => openPartition(DIRECTORY, { fs, mayBeUnsynced: true, producersSince: 0 })
    const log = open()
    expect(log.offsetFirst, `seed ${seed}`).toBe(Math.min(6, log.offsetNext))
    const offset = appendSynced(log, 'after')
    log.close()
    expect(open().offsetNext, `seed ${seed}`).toBe(offset + 1)
  }
})

test.each([
  ['damage that is not zeros', Uint8Array.of(1, 2, 3), false, 0],
  ['zeros in a log that was closed', new Uint8Array(512), true, 0],
  ['zeros in synced data', new Uint8Array(512), false, 5],
])('strict mode still refuses an unsynced topic that has %s', (_, bytes, isClosed, acknowledged) => {
  const { fs, log } = unsyncedLog()
  if (isClosed) log.close()
  overwrite(fs, DIRECTORY, 1024, bytes)
  expect(() => readableEnd(fs, acknowledged)).toThrow('SEGMENT_CORRUPT')
  expect(() => openPartition(DIRECTORY, { fs, mayBeUnsynced: true, acknowledged })).toThrow('SEGMENT_CORRUPT')
})

test.each([false, true])('a reader recovers dropped pages from the write-ahead log (skip: %s)', (skip) => {
  const { fs, partitions } = new WalFixture(new SimulatedDisk(), path.resolve('/log')).fill()
  const [{ directory, ends, values }] = partitions
  overwrite(fs, directory, ends[0].position + 200, new Uint8Array(1024))
  const reader = new WalSegmentReader(fs, directory, { skip })
  const region = Region.allocateHashed(65_536)
  let text = ''
  for (let at = reader.locate(0); at.offset < values.length;) {
    const { bytes, next, gap } = reader.fill(at, region, values.length, true)
    expect(gap).toBeUndefined()
    text += region.bytes.toString('latin1', 0, bytes)
    at = next
  }
  expect(values.filter((value) => text.includes(value))).toEqual(values)
})
