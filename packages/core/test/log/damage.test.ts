import fs from 'node:fs'
import path from 'node:path'
import { describe, expect, it } from 'vitest'
import { SEGMENT_HEADER_BYTES } from '#core/format/layout.js'
import { indexFileName, segmentFileName } from '#core/segment/segment-name.js'
import { DamagedFile } from '../support/damage.js'
import {
  append,
  appendSynced,
  isInUse,
  openPartition,
  readRecords,
  readValues,
  refusal,
  reopenedValues,
  segmentsAndIndexes,
} from '../support/partition.js'
import { temporaryDirectory } from '../support/temporary.js'

const BATCHES = [['a'], ['bb', 'ccc'], ['dddd'], ['eeeee', 'ffffff'], ['ggggggg']]

interface Placed {
  position: number
  end: number
  offset: number
}

/** Writes and closes a segment of `BATCHES`. After each batch for which `isAcknowledged` is true, the log is synced and acknowledged. */
function segmentOfBatches(isAcknowledged: (batch: number) => boolean): {
  directory: string
  file: DamagedFile
  batches: Placed[]
} {
  const directory = temporaryDirectory()
  const log = openPartition(directory)
  const batches = BATCHES.map((values, batch) => {
    const position = Math.max(log.positionWritten, SEGMENT_HEADER_BYTES)
    const offset = isAcknowledged(batch) ? appendSynced(log, ...values) : append(log, ...values)
    return { position, offset, end: log.positionWritten }
  })
  log.close()
  return { directory, batches, file: new DamagedFile(path.join(directory, segmentFileName(0))) }
}

/** The contents of each file in the directory, by name. */
function contents(directory: string): Record<string, string> {
  return Object.fromEntries(
    fs.readdirSync(directory).map((name) => [name, fs.readFileSync(path.join(directory, name), 'base64')]),
  )
}

describe('one corrupt byte', () => {
  it('in a batch that is known to be acknowledged is reported with its location, and no file is changed', () => {
    const { directory, file, batches } = segmentOfBatches(() => true)
    const last = batches[batches.length - 1]
    for (let at = SEGMENT_HEADER_BYTES; at < last.position; at++) {
      const { position, offset } = batches.find(({ end }) => at < end)!
      file.flipByte(at, at % 3 === 0 ? 0xff : 1 << (at & 7))
      const before = contents(directory)
      const error = refusal('SEGMENT_CORRUPT', () => openPartition(directory))
      expect(error, `byte ${at}`).toMatchObject({ file: file.path, position, offset })
      expect(contents(directory), `byte ${at}`).toEqual(before)
    }
  })

  it('in the last batch causes that batch to be truncated, because it looks like a torn write', () => {
    const { directory, file, batches } = segmentOfBatches(() => true)
    const last = batches[batches.length - 1]
    for (let at = last.position; at < last.end; at++) {
      file.flipByte(at)
      expect(reopenedValues(directory), `byte ${at}`).toEqual(BATCHES.slice(0, -1).flat())
      expect(file.bytes.length).toBe(last.position)
    }
  })

  it('in the header of a segment with batches is refused, and nothing is changed', () => {
    const { directory, file } = segmentOfBatches(() => false)
    for (let at = 0; at < SEGMENT_HEADER_BYTES; at++) {
      file.flipByte(at)
      const before = contents(directory)
      expect(
        refusal('SEGMENT_CORRUPT', () => openPartition(directory)),
        `byte ${at}`,
      ).toMatchObject({ position: 0 })
      expect(contents(directory)).toEqual(before)
    }
  })

  it("truncates the log at the corrupt batch with recovery: 'tail'", { tags: 'deep' }, () => {
    const { directory, file, batches } = segmentOfBatches(() => true)
    for (let at = SEGMENT_HEADER_BYTES; at < file.length; at++) {
      const batch = batches.findIndex(({ end }) => at < end)
      file.flipByte(at)
      const intact = BATCHES.slice(0, batch).flat()
      expect(reopenedValues(directory, { recovery: 'tail' }), `byte ${at}`).toEqual(intact)
      expect(reopenedValues(directory), `byte ${at}, then strictly`).toEqual(intact)
      // Remove the preserved files, which would make each search for a free name slower.
      for (const name of fs.readdirSync(directory)) if (!isInUse(name)) fs.rmSync(path.join(directory, name))
    }
  })

  it('is reported to a reader that verifies checksums, and never returned as data', () => {
    const { directory, file, batches } = segmentOfBatches(() => true)
    for (let at = 0; at < file.length; at++) {
      file.flipByte(at)
      const batch = batches.find(({ end }) => at < end)!
      const expected = at < SEGMENT_HEADER_BYTES ? { position: 0, offset: 0 } : batch
      const { position, offset } = expected
      const error = refusal('SEGMENT_CORRUPT', () => readRecords(directory, 0, 7))
      expect(error, `byte ${at}`).toMatchObject({ file: file.path, position, offset })
    }
  })
})

describe('intact batches after corruption', () => {
  it('that were never acknowledged indicate a reordered write, so the log is truncated at the corruption', () => {
    const { directory, file, batches } = segmentOfBatches(() => false)
    for (const [batch, { position, end }] of batches.entries()) {
      for (const damage of [() => file.flipByte(position + 100), () => file.zeroFrom(position, end)]) {
        damage()
        expect(reopenedValues(directory)).toEqual(BATCHES.slice(0, batch).flat())
        expect(file.bytes.length).toBe(position)
      }
    }
  })

  it('show whether the damage is corruption or a torn tail, by the acknowledged offset that they record', () => {
    // The first three batches are acknowledged. The fourth and fifth batches record this in their stamps.
    const { directory, file, batches } = segmentOfBatches((batch) => batch === 2)
    for (const [batch, { position, offset }] of batches.entries()) {
      file.flipByte(position + 100)
      if (batch <= 2) {
        expect(refusal('SEGMENT_CORRUPT', () => openPartition(directory))).toMatchObject({ position, offset })
      } else {
        expect(reopenedValues(directory)).toEqual(BATCHES.slice(0, batch).flat())
      }
    }
  })

  it('reveal that an earlier batch was removed or duplicated', () => {
    const { directory, file, batches } = segmentOfBatches(() => true)
    for (const [batch, { position, end, offset }] of batches.entries()) {
      if (batch === batches.length - 1) break
      file.spliceOut(position, end)
      const error = refusal('SEGMENT_CORRUPT', () => openPartition(directory))
      expect(error, `without batch ${batch}`).toMatchObject({ position, offset })
      expect(error.message).toMatch(/wrong-offset/)
    }
    const [first, second] = batches
    const { original } = file
    file.append(original.subarray(first.position, first.end))
    expect(reopenedValues(directory), 'repeated at the end').toEqual(BATCHES.flat())
    fs.writeFileSync(
      file.path,
      Buffer.concat([
        original.subarray(0, second.position),
        original.subarray(first.position, first.end),
        original.subarray(second.position),
      ]),
    )
    expect(refusal('SEGMENT_CORRUPT', () => openPartition(directory))).toMatchObject({ position: second.position })
  })
})

describe('two corrupt indexes at the end of a log whose last segment is sealed', () => {
  it("no longer block a strict open once the log has been opened with recovery: 'tail'", () => {
    const directory = temporaryDirectory()
    const log = openPartition(directory, { segmentEntries: 1 })
    for (const value of ['a', 'b', 'c', 'lost']) appendSynced(log, value)
    log.close()
    fs.rmSync(path.join(directory, segmentFileName(3)))
    for (const base of [1, 2]) new DamagedFile(path.join(directory, indexFileName(base))).cutAt(20)
    refusal('SEGMENT_CORRUPT', () => openPartition(directory))
    openPartition(directory, { recovery: 'tail' }).close()
    expect(reopenedValues(directory)).toEqual(['a', 'b', 'c'])
  })
})

describe('damage in a segment that is neither sealed nor the last', () => {
  /** Three segments of two batches each, none sealed. */
  function threeSegments(isAcknowledged: boolean): { directory: string; files: DamagedFile[] } {
    const directory = temporaryDirectory()
    const log = openPartition(directory, { segmentEntries: 2, onRolled: () => {} })
    for (const value of ['a', 'b', 'c', 'd', 'e', 'f']) {
      if (isAcknowledged) appendSynced(log, value)
      else append(log, value)
    }
    log.close()
    return { directory, files: [0, 2, 4].map((base) => new DamagedFile(path.join(directory, segmentFileName(base)))) }
  }

  const second = 64 + 120

  it('is corruption if a later segment proves that the data was acknowledged', () => {
    const { directory, files } = threeSegments(true)
    for (const [place, file] of files.slice(0, 2).entries()) {
      file.flipByte(second + 100)
      const error = refusal('SEGMENT_CORRUPT', () => openPartition(directory))
      expect(error).toMatchObject({ file: file.path, position: second, offset: place * 2 + 1 })
      file.restore()
    }
  })

  it('is a torn tail if no later segment proves that the data was acknowledged, and the later segments are removed', () => {
    for (const place of [0, 1]) {
      const { directory, files } = threeSegments(false)
      files[place].flipByte(second + 100)
      const intact = ['a', 'b', 'c', 'd'].slice(0, place * 2 + 1)
      const log = openPartition(directory)
      expect(readValues(directory, log)).toEqual(intact)
      expect(log.bases).toEqual([0, 2].slice(0, place + 1))
      appendSynced(log, 'after')
      log.close()
      expect(reopenedValues(directory)).toEqual([...intact, 'after'])
    }
  })

  it('counts as corruption only if the data was acknowledged (end of the segment missing)', () => {
    for (const isAcknowledged of [true, false]) {
      for (const damage of ['cut', 'zeros']) {
        const { directory, files } = threeSegments(isAcknowledged)
        if (damage === 'cut') files[1].cutAt(second)
        else files[1].zeroFrom(second)
        if (isAcknowledged) {
          const before = fs.readdirSync(directory).filter((name) => name !== indexFileName(0))
          expect(refusal('SEGMENT_CORRUPT', () => openPartition(directory))).toMatchObject({ offset: 3 })
          expect(fs.readdirSync(directory).filter((name) => name !== indexFileName(0))).toEqual(before)
          expect(reopenedValues(directory, { recovery: 'tail' })).toEqual(['a', 'b', 'c'])
        } else {
          expect(reopenedValues(directory)).toEqual(['a', 'b', 'c'])
        }
      }
    }
  })

  it('counts as corruption only if the data was acknowledged (segment header missing)', () => {
    for (const isAcknowledged of [true, false]) {
      const { directory, files } = threeSegments(isAcknowledged)
      files[1].zeroFrom(0)
      if (isAcknowledged) refusal('SEGMENT_CORRUPT', () => openPartition(directory))
      else expect(reopenedValues(directory)).toEqual(['a', 'b'])
    }
  })

  it("truncates the log in mode 'tail', and preserves the acknowledged data of all removed segments in separate files", () => {
    const { directory, files } = threeSegments(true)
    files[0].zeroFrom(0)
    const before = [0, 2, 4].map((base) => fs.readFileSync(path.join(directory, segmentFileName(base))))
    const log = openPartition(directory, { recovery: 'tail' })
    expect([log.bases, log.offsetNext]).toEqual([[], 0])
    expect(log.kept.map((file) => fs.readFileSync(file)).sort(Buffer.compare)).toEqual(before.sort(Buffer.compare))
    appendSynced(log, 'after')
    log.close()
    expect(segmentsAndIndexes(directory).filter(isInUse)).toEqual([segmentFileName(0)])
    expect(reopenedValues(directory)).toEqual(['after'])
  })
})
