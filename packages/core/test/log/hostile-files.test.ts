import fs from 'node:fs'
import path from 'node:path'
import { crc32 } from 'node:zlib'
import { describe, expect, it } from 'vitest'
import { decodeIndex, encodeIndex, type SegmentIndex } from '#core/format/index-file.js'
import { Region } from '#core/format/region.js'
import { decodeSegmentHeader, encodeSegmentHeader, type SegmentHeader } from '#core/format/segment-header.js'
import { writeState } from '#core/log/state-file.js'
import { gapsFileName, indexFileName, segmentFileName } from '#core/segment/segment-name.js'
import { NodeFileSystem } from '#core/storage/node-file-system.js'
import { compressAll } from '../support/compressed.js'
import { DamagedFile } from '../support/damage.js'
import {
  append,
  appendSynced,
  isInUse,
  openPartition,
  readRecords,
  refusal,
  reopenedValues,
  segmentsAndIndexes,
} from '../support/partition.js'
import { temporaryDirectory } from '../support/temporary.js'

const VALUES = ['a', 'b', 'c', 'd', 'e', 'f', 'g']

/** Sealed segments 0, 2 and 4 with two records each, and open segment 6 with one. */
function partitionOfFour(): { directory: string; log: (base: number) => string; index: (base: number) => string } {
  const directory = temporaryDirectory()
  const log = openPartition(directory, { segmentEntries: 2 })
  for (const value of VALUES) appendSynced(log, value)
  log.close()
  return {
    directory,
    log: (base) => path.join(directory, segmentFileName(base)),
    index: (base) => path.join(directory, indexFileName(base)),
  }
}

function rewriteIndex(file: string, change: Partial<SegmentIndex>): void {
  fs.writeFileSync(file, encodeIndex({ ...decodeIndex(fs.readFileSync(file), file), ...change }))
}

function rewriteHeader(file: string, change: Partial<SegmentHeader>): void {
  const bytes = fs.readFileSync(file)
  const region = Region.allocate(64)
  region.u8.set(bytes.subarray(0, 64))
  encodeSegmentHeader(region, 0, { ...decodeSegmentHeader(region, 0, 64, file)!, ...change })
  bytes.set(region.u8)
  fs.writeFileSync(file, bytes)
}

describe('an index', () => {
  it('that is corrupt is refused if it belongs to the last sealed segment, and is rebuilt once it has been removed', () => {
    for (const base of [0, 2, 4]) {
      const { directory, index } = partitionOfFour()
      const before = fs.readFileSync(index(base))
      new DamagedFile(index(base)).flipByte(60)
      if (base === 4) {
        const error = refusal('SEGMENT_CORRUPT', () => openPartition(directory))
        expect(error).toMatchObject({ file: index(base) })
        expect(error.message).toMatch(/remove it, and the next open rebuilds it from/)
      }
      fs.rmSync(index(base))
      expect(reopenedValues(directory)).toEqual(VALUES)
      expect(fs.readFileSync(index(base))).toEqual(before)
    }
  })

  it("that is corrupt is rebuilt in mode 'tail' if its segment is intact", () => {
    const { directory, index } = partitionOfFour()
    const before = fs.readFileSync(index(4))
    new DamagedFile(index(4)).cutAt(50)
    expect(reopenedValues(directory, { recovery: 'tail' })).toEqual(VALUES)
    expect(fs.readFileSync(index(4))).toEqual(before)
  })

  it('with the wrong segment id, base offset or generation is refused', () => {
    const { directory, index } = partitionOfFour()
    const own = fs.readFileSync(index(4))
    fs.copyFileSync(index(2), index(4))
    expect(() => openPartition(directory)).toThrow(/does not match its index/)
    fs.writeFileSync(index(4), own)
    for (const change of [{ segmentId: 12345 }, { baseOffset: 2 }, { generation: 1 }]) {
      fs.writeFileSync(index(4), own)
      rewriteIndex(index(4), { ...change, entries: new Float64Array() })
      expect(() => openPartition(directory), JSON.stringify(change)).toThrow(/does not match its index/)
    }
  })

  it("is refused if it declares a size larger or smaller than its segment's", () => {
    for (const dataBytes of [64 + 240 + 8, 64 + 120]) {
      const { directory, index, log } = partitionOfFour()
      rewriteIndex(index(4), { dataBytes, entries: new Float64Array() })
      const error = refusal('SEGMENT_CORRUPT', () => openPartition(directory))
      expect(error).toMatchObject({ file: log(4), position: Math.min(dataBytes, 64 + 240) })
    }
  })

  it('that omits intact batches is refused, and the batches are kept', () => {
    const { directory, index, log } = partitionOfFour()
    const before = fs.readFileSync(log(4))
    rewriteIndex(index(4), { dataBytes: 64 + 120, recordCount: 1, entries: new Float64Array() })
    expect(() => openPartition(directory)).toThrow(/continues past byte 184/)
    expect(fs.readFileSync(log(4))).toEqual(before)
  })

  it("is refused if it declares a size smaller than its compressed segment's, even if the extra bytes are zeros", () => {
    const { directory, index } = partitionOfFour()
    expect(compressAll(directory)).toBe(3)
    rewriteIndex(index(4), { dataBytes: 64 + 240 - 4 })
    expect(() => openPartition(directory)).toThrow(/continues past byte 300/)
  })

  it("that fails with an I/O error is not treated as corrupt in mode 'tail'", () => {
    const { directory, index } = partitionOfFour()
    const files = new NodeFileSystem()
    const open = files.open.bind(files)
    files.open = (file, mode) => {
      if (file === index(4)) throw Object.assign(new Error('EIO: i/o error, open'), { code: 'EIO' })
      return open(file, mode)
    }
    expect(() => openPartition(directory, { fs: files, recovery: 'tail' })).toThrow(/EIO/)
    expect(reopenedValues(directory)).toEqual(VALUES)
  })

  it("is refused if its record count does not match the next segment's base offset", () => {
    for (const recordCount of [1, 3, 500]) {
      const { directory, index, log } = partitionOfFour()
      rewriteIndex(index(4), { recordCount, entries: new Float64Array() })
      const error = refusal('SEGMENT_CORRUPT', () => openPartition(directory))
      expect(error, `${recordCount} records`).toMatchObject({ file: log(6) })
      expect(segmentsAndIndexes(directory)).toHaveLength(7)
    }
  })

  it('of implausible size is refused without being read into memory', () => {
    const { directory, index } = partitionOfFour()
    fs.truncateSync(index(4), 2 ** 40)
    expect(() => openPartition(directory)).toThrow(/SEGMENT_CORRUPT.*is not a valid index file/)
  })

  it('without its segment is refused, or removed if it is left over from a trim', () => {
    const { directory, log, index } = partitionOfFour()
    writeState(new NodeFileSystem(), directory, { offsetFirst: 2 })
    fs.rmSync(log(0))
    expect(openPartition(directory).offsetFirst).toBe(2)
    expect(fs.existsSync(index(0))).toBe(false)
    const last = fs.readFileSync(index(4))
    fs.writeFileSync(path.join(directory, indexFileName(9)), last)
    const error = refusal('SEGMENT_CORRUPT', () => openPartition(directory))
    expect(error).toMatchObject({ file: log(9), offset: 9 })
    const tail = openPartition(directory, { recovery: 'tail' })
    expect(tail.offsetNext).toBe(7)
    expect(fs.existsSync(index(9))).toBe(false)
    tail.close()
  })

  it('is still trusted after a power failure leaves preallocated zeros in its segment; recovery truncates the zeros', () => {
    const { directory, log } = partitionOfFour()
    const { size } = fs.statSync(log(4))
    new DamagedFile(log(4)).append(Buffer.alloc(5000))
    expect(reopenedValues(directory)).toEqual(VALUES)
    expect(fs.statSync(log(4)).size).toBe(size)
    new DamagedFile(log(4)).append(Buffer.alloc(5000, 1))
    expect(() => openPartition(directory)).toThrow(/continues past byte 304/)
  })
})

describe('a segment', () => {
  it('of another partition is refused in every mode, and left unchanged', () => {
    for (const recovery of ['strict', 'tail', 'skip'] as const) {
      const { directory, log } = partitionOfFour()
      rewriteHeader(log(6), { partition: 3 })
      const before = fs.readFileSync(log(6))
      expect(() => openPartition(directory, { recovery })).toThrow(/has the header of partition 3/)
      expect(fs.readFileSync(log(6))).toEqual(before)
    }
  })

  it('that is duplicated under another name is refused in strict and tail mode', () => {
    for (const base of [7, 3, 100]) {
      for (const recovery of ['strict', 'tail'] as const) {
        const { directory, log } = partitionOfFour()
        fs.copyFileSync(log(6), log(base))
        expect(() => openPartition(directory, { recovery }), `${base} ${recovery}`).toThrow(/SEGMENT_CORRUPT/)
      }
    }
  })

  it('that is missing between sealed ones causes a read error with the first missing offset', () => {
    const { directory, log, index } = partitionOfFour()
    fs.rmSync(log(2))
    fs.rmSync(index(2))
    const opened = openPartition(directory)
    expect(opened.offsetNext).toBe(7)
    expect(refusal('SEGMENT_CORRUPT', () => readRecords(directory, 0, 7))).toMatchObject({ file: log(0), offset: 2 })
    expect(refusal('SEGMENT_CORRUPT', () => readRecords(directory, 3, 7))).toMatchObject({ offset: 2 })
    expect(readRecords(directory, 4, 7).length).toBe(3)
    opened.close()
  })

  it('is found to be damaged if it has lost its index and its tail, even if sealed segments follow', () => {
    const { directory, log, index } = partitionOfFour()
    fs.rmSync(index(2))
    fs.truncateSync(log(2), 64 + 120)
    expect(refusal('SEGMENT_CORRUPT', () => openPartition(directory))).toMatchObject({ file: log(4), offset: 3 })
    expect(reopenedValues(directory, { recovery: 'tail' })).toEqual(['a', 'b', 'c'])
    const left = segmentsAndIndexes(directory).filter(isInUse)
    expect(left).toEqual([indexFileName(0), segmentFileName(0), segmentFileName(2)])
  })

  it('that has lost its header is refused, even if it already has an accepted gap', () => {
    const { directory, log, index } = partitionOfFour()
    new DamagedFile(log(4)).flipByte(64 + 100)
    fs.rmSync(index(4))
    openPartition(directory, { recovery: 'skip' }).close()
    expect(fs.existsSync(path.join(directory, gapsFileName(4)))).toBe(true)
    new DamagedFile(log(4)).zeroFrom(0, 64)
    expect(() => openPartition(directory)).toThrow(/has no valid segment header/)
  })

  it('that was overwritten by another segment is refused by a reader', () => {
    const { directory, log } = partitionOfFour()
    fs.copyFileSync(log(2), log(4))
    expect(() => readRecords(directory, 4, 7)).toThrow(/SEGMENT_CORRUPT.*no header of that segment/)
    const stale = fs.readFileSync(log(2))
    const own = fs.readFileSync(log(0))
    // The header of one segment with the batches of another.
    fs.writeFileSync(log(2), Buffer.concat([own.subarray(0, 64), stale.subarray(64)]))
    rewriteHeader(log(2), { baseOffset: 2 })
    expect(() => readRecords(directory, 2, 7)).toThrow(/SEGMENT_CORRUPT.*a batch that does not belong there/)
  })

  it('of another format version is refused in every mode, and left unchanged', () => {
    for (const recovery of ['strict', 'tail', 'skip'] as const) {
      const { directory, log } = partitionOfFour()
      const bytes = fs.readFileSync(log(6))
      bytes.writeUInt32LE(2, 4)
      bytes.writeUInt32LE(crc32(bytes.subarray(0, 60)), 60)
      fs.writeFileSync(log(6), bytes)
      expect(() => openPartition(directory, { recovery })).toThrow(/FORMAT_VERSION.*has segment format 2/)
      expect(fs.readFileSync(log(6))).toEqual(bytes)
    }
  })
})

describe('a partition directory', () => {
  it('may contain unrelated files, which are left untouched', () => {
    const { directory } = partitionOfFour()
    const foreign = [
      'notes.tmp',
      'x.log',
      '1.log',
      `${'9'.repeat(20)}.log`,
      '00000000000000000000.log.bak',
      '.DS_Store',
    ]
    for (const name of foreign) fs.writeFileSync(path.join(directory, name), name)
    fs.mkdirSync(path.join(directory, 'folder.tmp'))
    expect(reopenedValues(directory)).toEqual(VALUES)
    for (const name of foreign) expect(fs.readFileSync(path.join(directory, name), 'utf8')).toBe(name)
  })

  it('is cleared of partly written indexes when it is opened', () => {
    const { directory, index } = partitionOfFour()
    fs.writeFileSync(`${index(6)}.tmp`, 'half')
    expect(reopenedValues(directory)).toEqual(VALUES)
    expect(fs.existsSync(`${index(6)}.tmp`)).toBe(false)
  })
})

describe('a value', () => {
  it('that contains a copy of its segment is never mistaken for batches, even after corruption', () => {
    const directory = temporaryDirectory()
    const log = openPartition(directory)
    append(log, 'a')
    append(log, 'b')
    const file = path.join(directory, segmentFileName(0))
    const copy = fs.readFileSync(file).subarray(0, log.positionWritten).toString('latin1')
    append(log, copy)
    log.close()
    expect(reopenedValues(directory)).toEqual(['a', 'b', copy])
    new DamagedFile(file).flipByte(64 + 120 + 100)
    expect(reopenedValues(directory)).toEqual(['a'])
  })
})
