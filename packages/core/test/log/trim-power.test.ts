// Power failures while a writer removes the last segments of a trimmed partition.

import { describe, expect, test } from 'vitest'
import { encodeBatch } from '#core/format/batch-encoder.js'
import { SLOT_DISTANCE_BYTES } from '#core/format/partition-state.js'
import { dropHalfBegun } from '#core/log/begin-partition.js'
import { removeTrimmedRest } from '#core/log/retention/trimmed-rest.js'
import { loadParked, STATE_FILE, writeState } from '#core/log/state-file.js'
import { hiddenTails, segmentBases, segmentFileName } from '#core/segment/segment-name.js'
import { appendSynced, openPartition, START_MS } from '../support/partition.js'
import { checkPowerFailures } from '../support/power-failures.js'
import { SimulatedDisk } from '../support/simulated-disk.js'
import { DIRECTORY, open, PRODUCER, removeRest, trimAll, write } from '../support/trimmed-partition.js'

/** The disk stays full, as if another program took all that is freed. */
const ALWAYS_FULL = -(2 ** 30)

function expectContinuesAt(disk: SimulatedDisk, offset: number): void {
  dropHalfBegun(disk, DIRECTORY)
  const log = open(disk)
  expect(log.producers.lastSequence(PRODUCER)).toBe(offset - 1)
  expect(appendSynced(log, 'next')).toBe(offset)
}

test.each([4, 6, 8])('a trim of %d records keeps the next offset and the sequences', (records) => {
  const disk = new SimulatedDisk()
  const log = open(disk)
  write(log, records)
  log.sync()
  checkPowerFailures(
    disk,
    () => trimAll(disk, log),
    (after) => expectContinuesAt(after, records),
  )
})

test.each([
  ['all', 6],
  ['those of the first segment', 4],
])('a trim of unsynced records, %s, syncs them before it removes a segment', (_, offsetFirst) => {
  const disk = new SimulatedDisk()
  const log = open(disk)
  write(log, 6)
  writeState(disk, DIRECTORY, { offsetFirst })
  checkPowerFailures(
    disk,
    () => removeRest(log),
    (after, isDone) => {
      if (isDone || !segmentBases(after.list(DIRECTORY)).includes(0)) expectContinuesAt(after, 6)
    },
  )
})

test('a trim of a sealed segment without a successor leaves no index behind', () => {
  const disk = new SimulatedDisk()
  const log = open(disk)
  write(log, 3)
  log.sync()
  log.roll()
  log.close()
  // As if the disk had had room for the index, but not for the next segment.
  disk.remove(`${DIRECTORY}/${segmentFileName(3)}`)
  disk.syncDirectory(DIRECTORY)
  writeState(disk, DIRECTORY, { offsetFirst: 3 })
  checkPowerFailures(
    disk,
    () => removeTrimmedRest(disk, DIRECTORY, { baseOffset: 3, position: 0, offset: 3 }, 0, 0),
    (after) => expectContinuesAt(after, 3),
  )
})

describe("the range of records that Kafka's clients are not shown", () => {
  function check(bytesFree: number, isKept: (after: SimulatedDisk, isDone: boolean) => boolean): void {
    const disk = new SimulatedDisk()
    const log = openPartition(DIRECTORY, { fs: disk })
    appendSynced(log, 'x'.repeat(20_000))
    const origin = { producerId: 7, producerEpoch: 1, sequenceFirst: 0, timestampMs: START_MS }
    log.appendBatch(encodeBatch([{ value: null, headers: Buffer.from('walrus-control') }], origin).region, 0)
    log.sync()
    disk.bytesFree = bytesFree
    writeState(disk, DIRECTORY, { offsetFirst: 2 })
    log.rollIfTrimmed(0)
    checkPowerFailures(
      disk,
      () => removeTrimmedRest(disk, DIRECTORY, { baseOffset: 2, position: 0, offset: 2 }, undefined, 0),
      (after, isDone) => {
        if (isKept(after, isDone)) expect(hiddenTails(after.list(DIRECTORY))).toEqual([{ start: 1, end: 2 }])
      },
    )
  }

  test('is durable before their segment is removed', () => {
    check(Number.POSITIVE_INFINITY, (after, isDone) => isDone || !segmentBases(after.list(DIRECTORY)).includes(0))
  })

  test('is stored in the space of their segment if the disk is full', () => {
    check(0, (_, isDone) => isDone)
  })
})

describe('on a disk that stays full', () => {
  function filled() {
    const disk = new SimulatedDisk()
    const log = open(disk)
    write(log, 3)
    log.sync()
    disk.bytesFree = ALWAYS_FULL
    return { disk, log }
  }

  // A disk may tear a whole block. The slots take turns to be written last.
  test.each([0, 1])('the blocks of the two state slots are never unsynced at once, after %d updates', (updates) => {
    const { disk, log } = filled()
    if (updates > 0) writeState(disk, DIRECTORY, {})
    const unsynced = new Set<number>()
    let blocksMax = 0
    disk.trace = (line) => {
      if (!line.endsWith(STATE_FILE)) return
      const position = /write \d+ at (\d+)/.exec(line)?.[1]
      if (position !== undefined) unsynced.add(Math.floor(Number(position) / SLOT_DISTANCE_BYTES))
      else if (/^\d+ sync/.test(line)) unsynced.clear()
      blocksMax = Math.max(blocksMax, unsynced.size)
    }
    trimAll(disk, log)
    expect(loadParked(disk, DIRECTORY)?.offsetEnd).toBe(3)
    expect(blocksMax).toBe(1)
  })

  test('a second trim does not overwrite the sequences that the first has parked', () => {
    const { disk, log } = filled()
    trimAll(disk, log)
    disk.bytesFree = Number.POSITIVE_INFINITY
    const origin = { producerId: PRODUCER + 1, producerEpoch: 1, sequenceFirst: 0, timestampMs: START_MS }
    log.appendBatch(encodeBatch([{ value: new Uint8Array(2000) }], origin).region, 0)
    log.sync()
    disk.bytesFree = ALWAYS_FULL
    checkPowerFailures(
      disk,
      () => trimAll(disk, log),
      (after) => {
        dropHalfBegun(after, DIRECTORY)
        const { producers } = open(after)
        expect([producers.lastSequence(PRODUCER), producers.lastSequence(PRODUCER + 1)]).toEqual([2, 0])
      },
    )
  })
})
