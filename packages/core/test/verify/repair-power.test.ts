import path from 'node:path'
import { describe, expect, it } from 'vitest'
import { Region } from '#core/format/region.js'
import {
  encodeWatermark,
  encodeWatermarkKey,
  WATERMARK_BYTES,
  WATERMARKS_FILE,
  watermarkKey,
} from '#core/format/watermarks-file.js'
import { writeState } from '#core/log/state-file.js'
import { TopicStore } from '#core/log/topics/topic-store.js'
import { loadWatermarks, openWatermarks, watermarkEntries } from '#core/log/watermarks/watermarks.js'
import { compressSegment } from '#core/segment/compress-segment.js'
import { indexFileName, producersFileName, segmentFileName } from '#core/segment/segment-name.js'
import { publishFile, readWholeFile } from '#core/storage/publish-file.js'
import type { RepairMode } from '#core/verify/repair-partition.js'
import { verifyLog } from '#core/verify/verify-log.js'
import { appendSynced, openPartition, readValues } from '../support/partition.js'
import { randomOf } from '../support/random.js'
import { registerProducer } from '../support/register-producer.js'
import { SimulatedDisk } from '../support/simulated-disk.js'
import { strideOf } from '../support/stride.js'

const DIRECTORY = '/disk/space'
const PARTITION = `${DIRECTORY}/t/0`
/** The number of power failure outcomes to try. */
const SEEDS = 6
/** Each crash point tries only every nth seed, and each starts at a different seed. */
const STRIDE = strideOf(3)

/** A fully synced log with one topic: sealed segments 0, 2 and 4 with two records each, and open segment 6 with one. */
function logOf(): SimulatedDisk {
  const disk = new SimulatedDisk()
  disk.makeDirectory(DIRECTORY)
  new TopicStore(disk, DIRECTORY).open('t', { segmentBytes: 4096 }, { durability: 'disk' }, 1)
  const log = openPartition(PARTITION, { fs: disk, segmentEntries: 2 })
  for (let n = 0; n < 7; n++) appendSynced(log, `${n}`)
  log.close()
  return disk
}

function flip(disk: SimulatedDisk, name: string, at: number): void {
  const bytes = readWholeFile(disk, path.join(PARTITION, name))
  bytes[at] ^= 1
  publishFile(disk, PARTITION, name, bytes)
}

const repair = (disk: SimulatedDisk, mode: RepairMode, nowMs: number) =>
  void [...verifyLog({ fs: disk, directory: DIRECTORY, repair: mode, nowMs })]

function kindsFound(disk: SimulatedDisk): string[] {
  const reports = [...verifyLog({ fs: disk, directory: DIRECTORY, nowMs: 0 })]
  const all = reports.flatMap(({ findings, partitions }) => [
    ...findings,
    ...partitions.flatMap((each) => each.findings),
  ])
  return all.map(({ kind }) => kind)
}

/** Each file's bytes without trailing zeros, since an open segment may or may not be preallocated. */
function filesOf(disk: SimulatedDisk): Map<string, Buffer> {
  const files = new Map<string, Buffer>()
  for (const name of disk.list(PARTITION)) {
    const bytes = Buffer.from(readWholeFile(disk, path.join(PARTITION, name)))
    let end = bytes.length
    while (end > 0 && bytes[end - 1] === 0) end--
    files.set(name, bytes.subarray(0, end))
  }
  return files
}

describe('a repair, even if the power fails during or after it,', () => {
  const damages: [string, (disk: SimulatedDisk) => void][] = [
    ['a batch', (disk) => flip(disk, segmentFileName(2), 64 + 100)],
    ['an index', (disk) => flip(disk, indexFileName(2), 20)],
    ['a producers file', (disk) => publishFile(disk, PARTITION, producersFileName(0), new Uint8Array(9))],
  ]

  it.each(damages)('is durable once complete, can be rerun, and preserves every original byte (%s)', (_, damage) => {
    for (const mode of ['skip', 'cut'] as const) {
      const disk = logOf()
      damage(disk)
      expect(kindsFound(disk)).toHaveLength(1)
      const before = filesOf(disk)
      for (let calls = 0, isDone = false; !isDone; calls++) {
        for (let seed = calls % STRIDE; seed < SEEDS; seed += STRIDE) {
          const what = `${mode}, died at call ${calls}, seed ${seed}`
          const again = disk.clone()
          again.callsLeft = calls
          try {
            repair(again, mode, 77)
            isDone = true
          } catch (error) {
            expect(error).toMatchObject({ code: 'EIO' })
          }
          again.losePower(randomOf(seed))
          if (isDone) expect(kindsFound(again), what).toEqual([])
          repair(again, mode, 78)
          expect(kindsFound(again), what).toEqual([])
          const after = filesOf(again)
          for (const [name, bytes] of before) {
            const kept = [name, `${name}.damaged-77`, `${name}.damaged-78`]
            expect(
              kept.some((each) => after.get(each)?.equals(bytes)),
              `${what}: ${name}`,
            ).toBe(true)
          }
        }
      }
    }
  })
})

it('an interrupted repair can be rerun on a log trimmed by an older release that kept no producers file', () => {
  const disk = new SimulatedDisk()
  disk.makeDirectory(DIRECTORY)
  new TopicStore(disk, DIRECTORY).open('t', { segmentBytes: 4096 }, { durability: 'disk' }, 1)
  registerProducer(disk, path.dirname(PARTITION), 'a', [0])
  const log = openPartition(PARTITION, { fs: disk, segmentEntries: 2, producersSince: 0 })
  for (let n = 0; n < 7; n++) appendSynced(log, `${n}`)
  log.close()
  writeState(disk, PARTITION, { offsetFirst: 2 })
  for (const nameOf of [indexFileName, segmentFileName, producersFileName]) disk.remove(path.join(PARTITION, nameOf(0)))
  disk.syncDirectory(PARTITION)
  flip(disk, segmentFileName(2), 64 + 100)
  for (let calls = 0, isDone = false; !isDone; calls++) {
    const again = disk.clone()
    again.callsLeft = calls
    try {
      repair(again, 'cut', 77)
      isDone = true
    } catch (error) {
      expect(error).toMatchObject({ code: 'EIO' })
    }
    again.losePower(randomOf(calls))
    repair(again, 'cut', 78)
    expect(() => openPartition(PARTITION, { fs: again, producersSince: 0 }).close(), `call ${calls}`).not.toThrow()
  }
})

it('a repair durably rewrites a compressed segment with one corrupt header', () => {
  const disk = new SimulatedDisk()
  disk.makeDirectory(DIRECTORY)
  new TopicStore(disk, DIRECTORY).open('t', { segmentBytes: 4096 }, { durability: 'disk' }, 1)
  const values = [0, 1, 2].map((n) => `${n}`.padEnd(900))
  const log = openPartition(PARTITION, { fs: disk, segmentEntries: 2 })
  for (const value of values) appendSynced(log, value)
  log.close()
  expect(compressSegment(disk, PARTITION, 0, 'lz4')).toBe('compressed')
  flip(disk, segmentFileName(0), 70)
  expect(kindsFound(disk)).toEqual(['compression'])
  repair(disk, 'skip', 77)
  disk.losePower(() => 0.9)
  expect(kindsFound(disk)).toEqual([])
  const again = openPartition(PARTITION, { fs: disk })
  expect(readValues(PARTITION, again, disk)).toEqual(values)
  again.close()
})

it('a repair of a log that lost its end durably removes the outdated watermark', () => {
  const disk = logOf()
  openWatermarks(disk, DIRECTORY, { opening: 1, pid: 1, openedMs: 1 })
  const entry = Region.allocate(WATERMARK_BYTES)
  const key = watermarkKey('t', 1, 0)
  encodeWatermarkKey(entry, key)
  const place = { baseOffset: 6, position: 0, offsetFirst: 0, leaseEpoch: 1, opening: 1 }
  encodeWatermark(entry, { ...place, offset: 7, isSynced: true })
  const file = disk.open(path.join(DIRECTORY, WATERMARKS_FILE), 'write')
  file.write(entry.u8, 0, WATERMARK_BYTES, WATERMARK_BYTES)
  file.sync()
  file.close()
  disk.remove(path.join(PARTITION, segmentFileName(6)))
  disk.syncDirectory(PARTITION)
  expect(kindsFound(disk)).toEqual(['batches'])
  repair(disk, 'cut', 77)
  // Lose everything that was not synced.
  disk.losePower(() => 0.9)
  expect(kindsFound(disk)).toEqual([])
  expect(watermarkEntries(loadWatermarks(disk, DIRECTORY)!).has(key)).toBe(false)
})
