import fs from 'node:fs'
import path from 'node:path'
import { describe, expect, it } from 'vitest'
import { batchBaseOffset, batchLength, batchRecordCount } from '#core/format/batch.js'
import { Region } from '#core/format/region.js'
import { INDEX_PART_INTERVAL_BYTES, READ_CHUNK_BYTES } from '#core/limits.js'
import type { PartitionLog } from '#core/log/partition-log.js'
import { truncatePartition } from '#core/log/truncate-partition.js'
import { growingIndexFileName, indexFileName, segmentFileName } from '#core/segment/segment-name.js'
import { type ReadPosition, SegmentReader } from '#core/segment/segment-reader.js'
import { CountingFileSystem } from '../support/counting-file-system.js'
import { DamagedFile } from '../support/damage.js'
import { appendKeyed, compact } from '../support/keyed.js'
import { openPartition, START_MS, textBatch } from '../support/partition.js'
import { temporaryDirectory } from '../support/temporary.js'

const VALUE = 'x'.repeat(100_000)
const SEGMENT_BYTES = 64 * 1024 * 1024
/** The maximum number of bytes that a reader may read before it reaches its target record. */
const NEAR_BYTES = INDEX_PART_INTERVAL_BYTES + 2 * READ_CHUNK_BYTES

/** Timestamps increase, except that every tenth one goes backwards. */
const timeOf = (offset: number): number => START_MS + offset * 10 - (offset % 10 === 0 ? 35 : 0)

function write(log: PartitionLog, records: number): void {
  for (let written = 0; written < records; written++) {
    log.appendBatch(textBatch([VALUE], timeOf(log.offsetNext)).region, 0)
  }
}

const open = (directory: string): PartitionLog => openPartition(directory, { segmentBytes: SEGMENT_BYTES })

/** Reads from the located position up to `offset`, and returns the number of bytes read. */
function bytesTo(
  directory: string,
  offset: number,
  end: number,
  locate: (reader: SegmentReader) => ReadPosition,
): number {
  const files = new CountingFileSystem()
  const reader = new SegmentReader(files, directory)
  const region = Region.allocate(READ_CHUNK_BYTES)
  try {
    for (let from = locate(reader); ;) {
      expect(from.offset).toBeLessThanOrEqual(offset)
      const { bytes, next } = reader.fill(from, region, end, true)
      expect(bytes).toBeGreaterThan(0)
      for (let at = 0; at < bytes; at += batchLength(region, at)) {
        const first = batchBaseOffset(region, at)
        if (first <= offset && offset < first + batchRecordCount(region, at)) return files.bytesRead
      }
      from = next
    }
  } finally {
    reader.close()
  }
}

function expectNear(directory: string, { offsetNext }: PartitionLog): void {
  for (let offset = 0; offset < offsetNext; offset += 7) {
    const bytes = bytesTo(directory, offset, offsetNext, (reader) => reader.locate(offset))
    expect(bytes, `offset ${offset} of ${offsetNext}`).toBeLessThan(NEAR_BYTES)
  }
}

describe('the index of an open segment', () => {
  it('locates any offset with a bounded read, before and after reopening', () => {
    const directory = temporaryDirectory()
    let log = open(directory)
    write(log, 250)
    expectNear(directory, log)
    log.close()
    log = open(directory)
    expectNear(directory, log)
    write(log, 100)
    expectNear(directory, log)
    expect(log.bases).toEqual([0])
    log.close()
  })

  it('locates any timestamp with a bounded read, even if timestamps are out of order', () => {
    const directory = temporaryDirectory()
    const log = open(directory)
    write(log, 250)
    const end = log.offsetNext
    for (let time = timeOf(0); time <= timeOf(end - 1); time += 35) {
      const offset = Array.from({ length: end }, (_none, offset) => offset).find((offset) => timeOf(offset) >= time)!
      expect(bytesTo(directory, offset, end, (reader) => reader.locateTimestamp(time, end))).toBeLessThan(NEAR_BYTES)
    }
    log.close()
  })

  it('never returns an unacknowledged position', () => {
    const directory = temporaryDirectory()
    const log = open(directory)
    write(log, 250)
    const reader = new SegmentReader(new CountingFileSystem(), directory)
    for (const end of [1, 20, 100, 249]) {
      expect(reader.locateTimestamp(Number.MAX_SAFE_INTEGER, end).offset).toBeLessThan(end)
    }
    reader.close()
    log.close()
  })

  it('stays correct after the segment is truncated and rewritten', () => {
    const directory = temporaryDirectory()
    let log = open(directory)
    write(log, 100)
    const { positionWritten } = log
    write(log, 150)
    log.close()
    new DamagedFile(path.join(directory, segmentFileName(0))).cutAt(positionWritten + 1000)
    log = open(directory)
    expect(log.offsetNext).toBe(100)
    log.appendBatch(textBatch(['a longer one'.repeat(20_000)]).region, 0)
    write(log, 150)
    expectNear(directory, log)
    log.close()
  })

  it('is ignored if it belongs to a removed segment of the same name', () => {
    const directory = temporaryDirectory()
    let log = open(directory)
    write(log, 100)
    log.abandon()
    truncatePartition(new CountingFileSystem(), directory, { baseOffset: 0, position: 0, offset: 0 }, START_MS)
    expect(fs.readdirSync(directory)).toContain(growingIndexFileName(0))
    const kept = fs.readFileSync(path.join(directory, growingIndexFileName(0)))
    log = open(directory)
    log.appendBatch(textBatch(['a longer one'.repeat(20_000)]).region, 0)
    write(log, 20)
    fs.writeFileSync(path.join(directory, growingIndexFileName(0)), kept)
    expectNear(directory, log)
    write(log, 100)
    expectNear(directory, log)
    log.close()
  })

  it('is replaced by the sealed index on a roll', () => {
    const directory = temporaryDirectory()
    const log = open(directory)
    write(log, 100)
    log.roll()
    expect(fs.readdirSync(directory).filter((name) => name.startsWith('0'.repeat(20)))).toEqual([
      indexFileName(0),
      segmentFileName(0),
    ])
    write(log, 100)
    expectNear(directory, log)
    log.close()
  })

  it('can be corrupt without making any record unreachable', { tags: 'deep' }, () => {
    const directory = temporaryDirectory()
    const log = open(directory)
    write(log, 100)
    const file = path.join(directory, growingIndexFileName(0))
    const intact = fs.readFileSync(file)
    for (let byte = 0; byte < intact.length; byte += 13) {
      const damaged = Buffer.from(intact)
      damaged[byte] ^= 0x10
      fs.writeFileSync(file, damaged)
      bytesTo(directory, 90, 100, (reader) => reader.locate(90))
      fs.writeFileSync(file, intact.subarray(0, byte))
      bytesTo(directory, 90, 100, (reader) => reader.locate(90))
    }
    log.close()
  })

  it('matches the file being read, even if the segment is compacted during the lookup', () => {
    const directory = temporaryDirectory()
    const log = open(directory)
    for (let written = 0; written < 100; written++) {
      appendKeyed(log, [{ key: written < 50 ? 'again' : `once ${written}`, value: VALUE }])
    }
    class CompactedMeanwhile extends CountingFileSystem {
      override open(file: string, mode: 'read' | 'write' | 'create'): ReturnType<CountingFileSystem['open']> {
        const opened = super.open(file, mode)
        if (!file.endsWith(growingIndexFileName(0))) return opened
        for (let roll = 0; roll < 2; roll++) {
          log.roll()
          appendKeyed(log, [{ key: 'again', value: VALUE }])
        }
        expect(compact(directory, log).rewritten).toBe(1)
        return opened
      }
    }
    const reader = new SegmentReader(new CompactedMeanwhile(), directory)
    const { bytes } = reader.fill(reader.locate(99), Region.allocate(READ_CHUNK_BYTES), 100, true)
    expect(bytes).toBeGreaterThan(0)
    reader.close()
    log.close()
  })

  it('does not block appends on a full disk, and catches up later', () => {
    const directory = temporaryDirectory()
    let isFull = true
    class FullForIndexes extends CountingFileSystem {
      override open(file: string, mode: 'read' | 'write' | 'create'): ReturnType<CountingFileSystem['open']> {
        if (isFull && file.endsWith(growingIndexFileName(0))) throw Object.assign(new Error('full'), { code: 'ENOSPC' })
        return super.open(file, mode)
      }
    }
    const log = openPartition(directory, { segmentBytes: SEGMENT_BYTES, fs: new FullForIndexes() })
    write(log, 100)
    expect(fs.existsSync(path.join(directory, growingIndexFileName(0)))).toBe(false)
    isFull = false
    write(log, 100)
    expectNear(directory, log)
    log.close()
  })
})
