import fs from 'node:fs'
import path from 'node:path'
import { describe, expect, it } from 'vitest'
import { encodeBatch } from '#core/format/batch-encoder.js'
import { SEGMENT_HEADER_BYTES } from '#core/format/layout.js'
import { OFFSET_MAX, PREALLOCATE_BYTES_MIN } from '#core/limits.js'
import { PartitionLog } from '#core/log/partition-log.js'
import { IndexBuilder } from '#core/segment/index-builder.js'
import { scanSegment } from '#core/segment/scan.js'
import { loadIndex, type RolledSegment, readSegmentHeader, sealSegment } from '#core/segment/seal.js'
import { indexFileName, segmentBases, segmentFileName } from '#core/segment/segment-name.js'
import { NodeFileSystem } from '#core/storage/node-file-system.js'
import { DamagedFile } from '../support/damage.js'
import {
  append,
  appendSynced,
  openPartition,
  readRecords,
  readValues,
  refusal,
  reopenedValues,
  START_MS,
  textBatch,
} from '../support/partition.js'
import { temporaryDirectory } from '../support/temporary.js'
import { TracedFileSystem } from '../support/traced-file-system.js'

const values = (count: number, from = 0): string[] => Array.from({ length: count }, (_, index) => `v${from + index}`)

/** Builds a segment's index by scanning its file. */
function indexByScan(directory: string, base: number) {
  const name = path.join(directory, segmentFileName(base))
  const file = new NodeFileSystem().open(name, 'read')
  const header = readSegmentHeader(file, name)!
  const builder = new IndexBuilder()
  const { position: dataBytes, damage } = scanSegment({
    file,
    segmentId: header.segmentId,
    position: SEGMENT_HEADER_BYTES,
    offset: base,
    onBatch: (region, at, position) => builder.add(region, at, position),
  })
  file.close()
  expect(damage).toBeUndefined()
  return builder.finish({ segmentId: header.segmentId, baseOffset: base, dataBytes, sealedMs: 1_700_000_000_000 })
}

const reopened = (directory: string): string[] => reopenedValues(directory).map((value) => value.replaceAll('.', ''))

describe('a partition log', () => {
  it('continues after a handover with its index and its producers', () => {
    const directory = temporaryDirectory()
    const before = openPartition(directory, { producersSince: 0 })
    before.producers.fence(9, 3)
    for (const value of values(3)) append(before, value.padEnd(50_000, '.'))
    const state = structuredClone(before.handOver())
    const rolled: RolledSegment[] = []
    const options = { directory, partition: 0, segmentBytes: 1 << 20, segmentEntries: 100, now: () => START_MS }
    const log = PartitionLog.adopt(
      { ...options, fs: new NodeFileSystem(), recovery: 'strict', onRolled: (one) => rolled.push(one) },
      state,
    )
    expect([log.producers.epochOf(9), log.leaseEpoch]).toEqual([3, before.leaseEpoch])
    expect(append(log, 'v3')).toBe(3)
    log.roll()
    log.close()
    expect(rolled[0].index).toEqual(indexByScan(directory, 0))
    expect(reopened(directory)).toEqual(values(4))
  })

  it("zero-fills blocks ahead of small synced writes, in proportion to the segment's size", () => {
    const directory = temporaryDirectory()
    const name = path.join(directory, segmentFileName(0))
    let writes = 0
    const fs = new TracedFileSystem((call) => {
      if (call.name === 'write' && call.file === path.basename(name)) writes++
    })
    const log = openPartition(directory, { fs })
    for (let index = 0; index < 200; index++) {
      log.fillAhead()
      appendSynced(log, `v${index}`.padEnd(1000, '.'))
      // The header, each batch and each zero-filled block take one write.
      const blocksAhead = writes - (index + 2)
      expect(blocksAhead).toBeLessThanOrEqual(Math.ceil((2 * log.positionWritten) / 4096))
    }
    expect(writes).toBeGreaterThan(200 + 1 + 50)
    expect(readValues(directory, log).map((value) => value.replaceAll('.', ''))).toEqual(values(200))
    log.close()
    expect(reopened(directory)).toEqual(values(200))
  })

  it('still accepts appends if there is no space to zero-fill ahead', () => {
    const directory = temporaryDirectory()
    let isFull = false
    const fs = new TracedFileSystem(({ name }) => {
      if (name === 'write' && isFull) throw Object.assign(new Error('no space left'), { code: 'ENOSPC' })
    })
    const log = openPartition(directory, { fs })
    for (const value of values(50)) {
      isFull = true
      log.fillAhead()
      isFull = false
      appendSynced(log, value)
    }
    log.close()
    expect(reopened(directory)).toEqual(values(50))
  })

  it('assigns consecutive offsets, and can be read from any of them, even in the middle of a batch', () => {
    const directory = temporaryDirectory()
    const log = openPartition(directory)
    let next = 0
    for (const count of [1, 5, 2, 1, 9, 3]) {
      expect(append(log, ...values(count, next))).toBe(next)
      next += count
    }
    expect(log.offsetNext).toBe(21)
    for (let offset = 0; offset < next; offset++) {
      const expected = values(next - offset, offset).map((value, index) => ({ offset: offset + index, value }))
      expect(readRecords(directory, offset, next)).toEqual(expected)
    }
    log.close()
  })

  it('returns no record at or beyond the watermark', () => {
    const directory = temporaryDirectory()
    const log = openPartition(directory)
    for (const value of values(5)) append(log, value)
    for (let watermark = 0; watermark <= 5; watermark++) {
      expect(readRecords(directory, 0, watermark).length).toBe(watermark)
    }
    log.close()
  })

  it('rolls before a batch that would overflow the segment', () => {
    const directory = temporaryDirectory()
    // A batch with one two-letter record takes 96 + 16 + 8 bytes, so the header and five batches fit.
    const log = openPartition(directory, { segmentBytes: 64 + 5 * 120 })
    for (const value of values(13)) append(log, value)
    expect(log.bases).toEqual([0, 5, 10])
    expect(segmentBases(fs.readdirSync(directory))).toEqual([0, 5, 10])
    expect(readValues(directory, log)).toEqual(values(13))
    log.close()
  })

  it('rolls by record count, and never splits a batch', () => {
    const directory = temporaryDirectory()
    const log = openPartition(directory, { segmentEntries: 10 })
    let next = 0
    for (const count of [4, 4, 4, 25, 1, 9]) {
      append(log, ...values(count, next))
      next += count
    }
    expect(log.bases).toEqual([0, 8, 12, 37])
    expect(readValues(directory, log)).toEqual(values(next))
    log.close()
  })

  it('puts a batch that exceeds the segment size into its own segment', () => {
    const directory = temporaryDirectory()
    const log = openPartition(directory, { segmentBytes: 4096 })
    append(log, 'small')
    append(log, 'x'.repeat(20_000))
    append(log, 'small again')
    expect(log.bases).toEqual([0, 1, 2])
    expect(readValues(directory, log)).toEqual(['small', 'x'.repeat(20_000), 'small again'])
    log.close()
    expect(openPartition(directory).offsetNext).toBe(3)
  })

  it('seals a segment with an index that matches a full scan, including the digest', () => {
    const directory = temporaryDirectory()
    const log = openPartition(directory, { segmentBytes: 400_000 })
    for (let batch = 0; batch < 300; batch++) append(log, ...values(3, batch), 'y'.repeat(batch * 40))
    expect(log.bases.length).toBeGreaterThan(3)
    for (const base of log.bases.slice(0, -1)) {
      const index = loadIndex(new NodeFileSystem(), directory, base)!
      expect(index).toEqual(indexByScan(directory, base))
      expect(index.dataBytes).toBe(fs.statSync(path.join(directory, segmentFileName(base))).size)
    }
    log.close()
  })

  it('may roll at any time, and rolling an empty segment does nothing', () => {
    const directory = temporaryDirectory()
    const log = openPartition(directory)
    log.roll()
    append(log, 'a')
    log.roll()
    log.roll()
    append(log, 'b')
    expect(log.bases).toEqual([0, 1])
    expect(readValues(directory, log)).toEqual(['a', 'b'])
    log.close()
  })

  it('does not seal segments itself if onRolled is set, but keeps them readable and seals them on reopening', () => {
    const directory = temporaryDirectory()
    const rolled: RolledSegment[] = []
    const log = openPartition(directory, { segmentEntries: 2, onRolled: (segment) => rolled.push(segment) })
    for (const value of values(7)) append(log, value)
    expect(rolled.map(({ baseOffset }) => baseOffset)).toEqual([0, 2, 4])
    expect(fs.readdirSync(directory).filter((name) => name.endsWith('.index'))).toEqual([])
    expect(readValues(directory, log)).toEqual(values(7))
    sealSegment(new NodeFileSystem(), directory, rolled[0], 5)
    expect(readValues(directory, log)).toEqual(values(7))
    log.abandon()
    const again = openPartition(directory)
    expect(fs.readdirSync(directory).filter((name) => name.endsWith('.index'))).toEqual([0, 2, 4].map(indexFileName))
    expect(readValues(directory, again)).toEqual(values(7))
    again.close()
  })

  it('resumes after a close or a crash, with a higher lease epoch for each writer', () => {
    const directory = temporaryDirectory()
    for (let round = 0; round < 6; round++) {
      const log = openPartition(directory, { segmentEntries: 4 })
      expect(log.offsetNext).toBe(round * 3)
      expect(log.leaseEpoch).toBe(round + 1)
      append(log, ...values(3, round * 3))
      if (round % 2 === 0) log.close()
      else log.abandon()
    }
    const log = openPartition(directory)
    expect(readValues(directory, log)).toEqual(values(18))
    log.close()
  })

  it('preallocates the file, and releases the unused space on close', () => {
    const directory = temporaryDirectory()
    const file = path.join(directory, segmentFileName(0))
    const log = openPartition(directory, { segmentBytes: 1 << 30 })
    append(log, 'a')
    expect(fs.statSync(file).size).toBe(PREALLOCATE_BYTES_MIN)
    log.close()
    expect(fs.statSync(file).size).toBe(64 + 120)
    const again = openPartition(directory, { segmentBytes: 1 << 30 })
    append(again, 'b')
    expect(fs.statSync(file).size).toBeGreaterThan(PREALLOCATE_BYTES_MIN)
    again.abandon()
    const last = openPartition(directory)
    expect(readValues(directory, last)).toEqual(['a', 'b'])
    last.close()
  })

  it('preallocates at most twice the written size, so that a small partition opens quickly after a crash', () => {
    const directory = temporaryDirectory()
    const file = path.join(directory, segmentFileName(0))
    const log = openPartition(directory, { segmentBytes: 1 << 30 })
    const value = 'x'.repeat(50_000)
    const sizes = new Set<number>()
    for (let count = 0; count < 100; count++) {
      append(log, value)
      const { size } = fs.statSync(file)
      sizes.add(size)
      expect(size).toBeLessThanOrEqual(2 * Math.max(log.positionWritten, PREALLOCATE_BYTES_MIN))
    }
    expect(sizes.size).toBeLessThanOrEqual(6)
    log.abandon()
    const again = openPartition(directory)
    expect(again.offsetNext).toBe(100)
    again.close()
  })

  it('preallocates a whole segment only if the previous one was full', () => {
    const directory = temporaryDirectory()
    const segmentBytes = 8 * PREALLOCATE_BYTES_MIN
    const log = openPartition(directory, { segmentBytes })
    const lastSize = () => fs.statSync(path.join(directory, segmentFileName(log.bases.at(-1)!))).size
    while (log.bases.length < 2) append(log, 'x'.repeat(50_000))
    expect(lastSize()).toBe(segmentBytes)
    log.roll()
    expect(lastSize()).toBe(PREALLOCATE_BYTES_MIN)
    log.close()
  })

  it('resumes from a known-good point, and reports only the batches after it', () => {
    const directory = temporaryDirectory()
    const log = openPartition(directory, { segmentEntries: 5 })
    for (const value of values(7)) append(log, value)
    const knownGood = { baseOffset: 5, position: log.positionWritten, offset: 7 }
    append(log, 'v7')
    for (const value of values(4, 8)) append(log, value)
    expect(log.bases).toEqual([0, 5, 10])
    log.abandon()
    const recovered: number[] = []
    const again = openPartition(directory, {
      knownGood,
      leaseEpoch: 9,
      onRecovered: (region, at) => recovered.push(Number(new DataView(region.u8.buffer).getBigUint64(at, true))),
    })
    expect(recovered).toEqual([7, 8, 9, 10, 11])
    expect(again.leaseEpoch).toBe(9)
    expect(readValues(directory, again)).toEqual(values(12))
    again.close()
    expect(() => openPartition(directory, { knownGood: { baseOffset: 10, position: 4096, offset: 50 } })).toThrow(
      /SEGMENT_CORRUPT.*ends before byte 4096/,
    )
  })

  it('refuses to resume if a sealed segment after the known-good point is corrupt', () => {
    const directory = temporaryDirectory()
    const log = openPartition(directory, { segmentEntries: 5 })
    for (const value of values(12)) append(log, value)
    log.abandon()
    new DamagedFile(path.join(directory, segmentFileName(5))).flipByte(64 + 120 + 100)
    const knownGood = { baseOffset: 0, position: 64 + 120, offset: 1 }
    const error = refusal('SEGMENT_CORRUPT', () => openPartition(directory, { knownGood }))
    expect(error).toMatchObject({ position: 64 + 120, offset: 6 })
    expect(error.message).toMatch(/is damaged after it was sealed/)
  })

  it('writes a complete index after resuming in the middle of a segment', () => {
    const directory = temporaryDirectory()
    const log = openPartition(directory)
    append(log, ...values(3))
    const knownGood = { baseOffset: 0, position: log.positionWritten, offset: 3 }
    log.abandon()
    const again = openPartition(directory, { knownGood })
    append(again, 'v3')
    again.roll()
    append(again, 'v4')
    const index = loadIndex(new NodeFileSystem(), directory, 0)!
    expect({ ...index, sealedMs: 1_700_000_000_000 }).toEqual(indexByScan(directory, 0))
    expect(readValues(directory, again)).toEqual(values(5))
    again.close()
  })

  it('refuses offsets beyond 2^53 - 1, and batches without records', () => {
    const directory = temporaryDirectory()
    const log = openPartition(directory)
    const { region } = textBatch(['a'])
    region.u32[40 >>> 2] = 0
    expect(() => log.stage(region, 0)).toThrow(/a staged batch has a record/)
    expect(() => encodeBatch([], { producerId: 0, producerEpoch: 0, sequenceFirst: 0, timestampMs: 0 })).toThrow()
    log.close()

    const far = temporaryDirectory()
    fs.renameSync(path.join(directory, segmentFileName(0)), path.join(far, segmentFileName(OFFSET_MAX - 1)))
    expect(segmentBases([segmentFileName(OFFSET_MAX), `${'9'.repeat(20)}.log`])).toEqual([OFFSET_MAX])
    expect(refusal('SEGMENT_CORRUPT', () => openPartition(far)).message).toMatch(
      /has the header of partition \d+, offset 0;/,
    )
  })

  it('does not touch earlier sealed segments while the partition is in use, even in tail or skip mode', () => {
    for (const recovery of ['tail', 'skip'] as const) {
      const directory = temporaryDirectory()
      const log = openPartition(directory, { segmentEntries: 2 })
      for (const value of values(7)) append(log, value)
      log.close()
      // The index does not match its segment, as in the middle of a compaction.
      const index = new DamagedFile(path.join(directory, indexFileName(0)))
      index.flipByte(20)
      const damaged = index.bytes
      const again = openPartition(directory, { recovery, isExclusive: false })
      expect([again.offsetNext, index.bytes.equals(damaged)]).toEqual([7, true])
      again.close()
    }
  })

  it("never stamps an acknowledged offset above the batch's own offset", () => {
    const log = openPartition(temporaryDirectory())
    log.acknowledgedOffset = 1
    expect(() => append(log, 'a')).toThrow(/acknowledgedOffset <= offsetStaged/)
    log.acknowledgedOffset = 0
    appendSynced(log, 'a')
    append(log, 'b')
    log.close()
  })
})
