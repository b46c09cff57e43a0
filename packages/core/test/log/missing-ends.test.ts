import fs from 'node:fs'
import path from 'node:path'
import { describe, expect, it } from 'vitest'
import { indexFileName, segmentFileName } from '#core/segment/segment-name.js'
import { NodeFileSystem } from '#core/storage/node-file-system.js'
import { verifyPartition } from '#core/verify/verify-partition.js'
import { appendSynced, isInUse, openPartition, refusal, segmentsAndIndexes } from '../support/partition.js'
import { readOver } from '../support/read-over.js'
import { temporaryDirectory } from '../support/temporary.js'

const VALUES = ['a', 'b', 'c', 'd', 'e']
const ACKNOWLEDGED = { acknowledged: VALUES.length }

/** Sealed segments 0 and 2 with two records each, and open segment 4 with one. */
function partitionOfFive(): { directory: string; file: (name: string) => string } {
  const directory = temporaryDirectory()
  const log = openPartition(directory, { segmentEntries: 2 })
  for (const value of VALUES) appendSynced(log, value)
  log.close()
  return { directory, file: (name) => path.join(directory, name) }
}

/** Opens the log in skip mode, and returns its values, gaps and next offset. */
function skipped(directory: string) {
  const log = openPartition(directory, { ...ACKNOWLEDGED, recovery: 'skip' })
  const { values, gaps } = readOver(directory, log, { fs: new NodeFileSystem(), skip: true })
  log.close()
  return { values: [...values.values()], gaps, next: log.offsetNext }
}

const findings = (directory: string) =>
  verifyPartition(new NodeFileSystem(), { topic: 't', partition: 0, directory, ...ACKNOWLEDGED }).findings

describe('an otherwise intact log that has lost its end', () => {
  const losses: [string, (file: (name: string) => string) => void, string[]][] = [
    ['its last segment', (file) => fs.rmSync(file(segmentFileName(4))), ['a', 'b', 'c', 'd']],
    ['the records of its last segment', (file) => fs.truncateSync(file(segmentFileName(4)), 64), ['a', 'b', 'c', 'd']],
    [
      'its last two segments',
      (file) => {
        for (const name of [segmentFileName(4), segmentFileName(2), indexFileName(2)]) fs.rmSync(file(name))
      },
      ['a', 'b'],
    ],
  ]

  it.each(losses)('is refused unless the user accepts the loss of %s', (_, lose, left) => {
    const { directory, file } = partitionOfFive()
    lose(file)
    const before = segmentsAndIndexes(directory)
    const error = refusal('SEGMENT_CORRUPT', () => openPartition(directory, ACKNOWLEDGED))
    expect(error).toMatchObject({ offset: left.length })
    expect(segmentsAndIndexes(directory)).toEqual(before)
    const found = findings(directory)
    expect(found).toMatchObject([{ kind: 'batches', offset: left.length, offsetTo: VALUES.length }])
    const tail = openPartition(directory, { ...ACKNOWLEDGED, recovery: 'tail' })
    expect(tail.offsetNext).toBe(left.length)
    tail.close()
  })

  it.each(losses)('reports the loss of %s to readers as a gap, and reuses no offset', (_, lose, left) => {
    const { directory, file } = partitionOfFive()
    lose(file)
    expect(skipped(directory)).toEqual({ values: left, gaps: [`data-loss ${left.length}-5`], next: 5 })
    openPartition(directory, ACKNOWLEDGED).close()
  })

  it('is refused if all of its segments are gone', () => {
    const { directory } = partitionOfFive()
    for (const name of segmentsAndIndexes(directory)) fs.rmSync(path.join(directory, name))
    refusal('SEGMENT_CORRUPT', () => openPartition(directory, ACKNOWLEDGED))
    expect(findings(directory)).toMatchObject([{ kind: 'missing', offset: 0, offsetTo: 5 }])
    // Once the loss is accepted, the log permanently starts at its former end.
    openPartition(directory, { ...ACKNOWLEDGED, recovery: 'skip' }).close()
    const log = openPartition(directory, ACKNOWLEDGED)
    expect([log.offsetFirst, log.offsetNext]).toEqual([5, 5])
    appendSynced(log, 'f')
    log.close()
    expect(openPartition(directory, { acknowledged: 6 }).offsetNext).toBe(6)
  })
})

describe('a log whose first segment is missing', () => {
  it('is refused until it has been opened once in tail or skip mode', () => {
    for (const recovery of ['tail', 'skip'] as const) {
      const { directory, file } = partitionOfFive()
      for (const name of [segmentFileName(0), indexFileName(0)]) fs.rmSync(file(name))
      expect(refusal('SEGMENT_CORRUPT', () => openPartition(directory))).toMatchObject({ offset: 0 })
      expect(findings(directory)).toMatchObject([{ kind: 'state', offset: 0, offsetTo: 2 }])
      openPartition(directory, { recovery }).close()
      const log = openPartition(directory)
      expect([log.offsetFirst, log.offsetNext]).toEqual([2, 5])
      log.close()
      expect(findings(directory)).toEqual([])
      expect(segmentsAndIndexes(directory).every(isInUse)).toBe(true)
    }
  })
})

it('the error for a last segment that has lost its records names the acknowledged offset', () => {
  const { directory, file } = partitionOfFive()
  fs.truncateSync(file(segmentFileName(4)), 64)
  const { message } = refusal('SEGMENT_CORRUPT', () => openPartition(directory, ACKNOWLEDGED))
  expect(message).toContain('ends before offset 4, but offsets below 5 had been acknowledged')
})
