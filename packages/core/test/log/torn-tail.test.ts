import fs from 'node:fs'
import path from 'node:path'
import { describe, expect, it } from 'vitest'
import { SEGMENT_HEADER_BYTES } from '#core/format/layout.js'
import { segmentFileName } from '#core/segment/segment-name.js'
import { DamagedFile } from '../support/damage.js'
import { append, appendSynced, openPartition, readValues, reopenedValues } from '../support/partition.js'
import { strideOf } from '../support/stride.js'
import { temporaryDirectory } from '../support/temporary.js'

/** Batches of one to three records, with every length of padding. */
const BATCHES = [['a'], ['bb', 'ccc'], ['dddd'], ['eeeee', 'ffffff', 'ggggggg'], ['hhhhhhhh'], ['']]

/** The tests tear the segment at every nth byte, and around the end of each batch. */
const STRIDE = strideOf(7)

function tearsOf(length: number, ends: number[], from = 0): number[] {
  const isNearEnd = (at: number): boolean => ends.some((end) => Math.abs(end - at) <= 1)
  return Array.from({ length: length + 1 - from }, (_, index) => from + index).filter(
    (at) => at % STRIDE === 0 || at === length || isNearEnd(at),
  )
}

/** Writes and closes a segment of `BATCHES`, and returns the position at which each batch ends. */
function segmentOfBatches(acknowledged: boolean): { directory: string; file: DamagedFile; ends: number[] } {
  const directory = temporaryDirectory()
  const log = openPartition(directory)
  const ends: number[] = []
  for (const values of BATCHES) {
    if (acknowledged) appendSynced(log, ...values)
    else append(log, ...values)
    ends.push(log.positionWritten)
  }
  log.close()
  return { directory, file: new DamagedFile(path.join(directory, segmentFileName(0))), ends }
}

/** Checks that exactly the complete batches before `at` survive, then appends and reopens twice more. */
function expectIntactBatchesBefore(directory: string, ends: number[], at: number, what: string): void {
  const intact = BATCHES.slice(0, ends.filter((end) => end <= at).length).flat()
  const log = openPartition(directory)
  expect(readValues(directory, log), what).toEqual(intact)
  expect(log.offsetNext).toBe(intact.length)
  appendSynced(log, 'after')
  log.close()
  expect(reopenedValues(directory), `${what}, reopened`).toEqual([...intact, 'after'])
  expect(reopenedValues(directory), `${what}, reopened twice`).toEqual([...intact, 'after'])
}

describe('a torn tail', () => {
  // Truncation also removes the later batches whose stamps could prove that data was acknowledged, so the stamps make no difference.
  it.each([true, false])(
    'truncated at any byte leaves exactly the complete batches before it (acknowledged: %s)',
    (stamps) => {
      const { directory, file, ends } = segmentOfBatches(stamps)
      for (const at of tearsOf(file.length, ends)) {
        file.cutAt(at)
        expectIntactBatchesBefore(directory, ends, at, `cut at ${at}`)
      }
    },
  )

  it('of zeros from any byte on, as in a preallocated file, leaves the complete batches before it', () => {
    const { directory, file, ends } = segmentOfBatches(true)
    for (const at of tearsOf(file.length, ends)) {
      file.zeroFrom(at)
      // A batch stays intact if the zeroed bytes were already zero, such as its padding.
      const intact = ends.findIndex((end) => end > at)
      const isIntact = intact >= 0 && file.original.subarray(at, ends[intact]).every((byte) => byte === 0)
      expectIntactBatchesBefore(directory, ends, isIntact ? ends[intact] : at, `zeros from ${at}`)
    }
  })

  it('of garbage from any byte on leaves the complete batches before it', () => {
    const { directory, file, ends } = segmentOfBatches(true)
    for (const at of tearsOf(file.length - 1, ends, SEGMENT_HEADER_BYTES)) {
      file.garbageFrom(at)
      expectIntactBatchesBefore(directory, ends, at, `garbage from ${at}`)
    }
  })

  it('of garbage after the last batch is removed, even if zeros precede it', () => {
    const { directory, file, ends } = segmentOfBatches(true)
    for (const tail of [Buffer.alloc(1, 1), Buffer.alloc(95, 7), Buffer.alloc(5000, 9)]) {
      for (const zeros of [0, 3, 8, 96, 4096]) {
        file.append(Buffer.concat([Buffer.alloc(zeros), tail]))
        expectIntactBatchesBefore(directory, ends, file.length, `${zeros} zeros, ${tail.length} bytes of garbage`)
      }
    }
  })

  it('is measured, and its length is reported in cutBytes', () => {
    const { directory, file, ends } = segmentOfBatches(true)
    file.cutAt(ends[4] + 50)
    const log = openPartition(directory)
    expect(log.cutBytes).toBe(50)
    log.close()
  })
})

describe('a segment whose header is invalid', () => {
  const FIRST = 3

  /** A sealed segment of three records, and a second one whose creation the test tears. */
  function twoSegments(): { directory: string; second: string } {
    const directory = temporaryDirectory()
    const log = openPartition(directory, { segmentEntries: FIRST })
    for (const value of ['a', 'b', 'c']) appendSynced(log, value)
    log.roll()
    log.abandon()
    const second = path.join(directory, segmentFileName(FIRST))
    // The header depends on a random id. If its last byte is 0, zeroing it would leave the header valid.
    return fs.readFileSync(second)[SEGMENT_HEADER_BYTES - 1] === 0 ? twoSegments() : { directory, second }
  }

  it('is removed as a torn creation if the header is truncated or zeroed at any byte', () => {
    for (const zeros of [false, true]) {
      for (let at = 0; at < SEGMENT_HEADER_BYTES; at += STRIDE) {
        const { directory, second } = twoSegments()
        const file = new DamagedFile(second)
        if (zeros) file.zeroFrom(at)
        else file.cutAt(at)
        const log = openPartition(directory)
        expect(log.bases).toEqual([0])
        expect(fs.existsSync(second)).toBe(false)
        appendSynced(log, 'd')
        log.close()
        expect(reopenedValues(directory)).toEqual(['a', 'b', 'c', 'd'])
      }
    }
  })

  it('leaves an empty log if it is the very first segment and its creation was torn', () => {
    const directory = temporaryDirectory()
    fs.writeFileSync(path.join(directory, segmentFileName(0)), '')
    const log = openPartition(directory)
    expect(log.offsetNext).toBe(0)
    appendSynced(log, 'a')
    log.close()
    expect(reopenedValues(directory)).toEqual(['a'])
  })

  it('is refused as corrupt if a batch follows the header, even a batch that starts with zeros', () => {
    const directory = temporaryDirectory()
    const log = openPartition(directory)
    append(log, 'a')
    log.close()
    const file = new DamagedFile(path.join(directory, segmentFileName(0)))
    for (let at = 0; at < SEGMENT_HEADER_BYTES; at++) {
      file.flipByte(at)
      expect(() => openPartition(directory), `byte ${at}`).toThrow(/SEGMENT_CORRUPT|FORMAT_VERSION/)
      expect(file.bytes.length).toBe(file.length)
    }
  })

  it('is refused as corrupt if a later batch proves that one of its records was acknowledged', () => {
    const directory = temporaryDirectory()
    const log = openPartition(directory)
    for (let batch = 0; batch < 10; batch++) appendSynced(log, 'x'.repeat(100))
    log.close()
    const file = new DamagedFile(path.join(directory, segmentFileName(0)))
    file.zeroFrom(0, 1024)
    expect(() => openPartition(directory)).toThrow(/SEGMENT_CORRUPT.*no valid segment header/)
    expect(file.bytes.length).toBe(file.length)
    const tail = openPartition(directory, { recovery: 'tail' })
    expect(tail.offsetNext).toBe(0)
    tail.close()
  })

  it('is removed as a torn creation if its intact batches were never acknowledged', () => {
    const directory = temporaryDirectory()
    const log = openPartition(directory)
    for (let batch = 0; batch < 10; batch++) append(log, 'x'.repeat(100))
    log.close()
    new DamagedFile(path.join(directory, segmentFileName(0))).zeroFrom(0, 1024)
    expect(reopenedValues(directory)).toEqual([])
  })
})
