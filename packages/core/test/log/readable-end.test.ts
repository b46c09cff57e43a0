import fs from 'node:fs'
import path from 'node:path'
import { describe, expect, test } from 'vitest'
import type { Watermark } from '#core/format/watermarks-file.js'
import type { PartitionLog, PartitionLogOptions } from '#core/log/partition-log.js'
import { findReadable, type ReadableOptions } from '#core/log/readable-end.js'
import { segmentFileName } from '#core/segment/segment-name.js'
import { NodeFileSystem } from '#core/storage/node-file-system.js'
import { append, appendSynced, openPartition } from '../support/partition.js'
import { temporaryDirectory } from '../support/temporary.js'

const SMALL: Partial<PartitionLogOptions> = { segmentBytes: 4096 }

const PROVISIONAL = { isTailProvisional: true }

function watermarkOf(log: PartitionLog, offset = log.offsetNext): Watermark {
  const { openBaseOffset: baseOffset, positionWritten: position, leaseEpoch } = log
  return { offset, baseOffset, position, offsetFirst: log.offsetFirst, leaseEpoch, opening: 1, isSynced: false }
}

const readable = (directory: string, watermark?: Watermark, options: Partial<ReadableOptions> = {}) =>
  findReadable({ fs: new NodeFileSystem(), directory, partition: 0, watermark, isLive: false, skip: false, ...options })

describe('without a live writer', () => {
  test('records above the watermark are readable, unless they may still be withdrawn', () => {
    const directory = temporaryDirectory()
    const log = openPartition(directory)
    append(log, 'a', 'b')
    const watermark = watermarkOf(log)
    append(log, 'c')
    log.abandon()
    expect(readable(directory, watermark)).toMatchObject({ offset: 3 })
    expect(readable(directory, watermark, PROVISIONAL)).toMatchObject({
      offsetFirst: 0,
      offset: 2,
      baseOffset: 0,
      position: watermark.position,
    })
  })

  test('the readable records end at a torn write, even below the watermark', () => {
    const directory = temporaryDirectory()
    const log = openPartition(directory)
    append(log, 'a')
    const { positionWritten } = log
    append(log, 'b')
    append(log, 'c')
    const watermark = watermarkOf(log)
    log.abandon()
    const file = path.join(directory, segmentFileName(0))
    const image = fs.readFileSync(file)
    // The disk kept a later page but lost this one.
    fs.writeFileSync(file, image.fill(0, positionWritten, positionWritten + 200))
    expect(readable(directory, watermark)).toMatchObject({ offset: 1, position: positionWritten })
    fs.truncateSync(file, positionWritten + 100)
    expect(readable(directory, watermark)).toMatchObject({ offset: 1, position: positionWritten })
  })

  test('missing synced records are reported as corruption', () => {
    const directory = temporaryDirectory()
    const log = openPartition(directory)
    appendSynced(log, 'a')
    const { positionWritten } = log
    appendSynced(log, 'b')
    const watermark = { ...watermarkOf(log), isSynced: true }
    log.abandon()
    fs.truncateSync(path.join(directory, segmentFileName(0)), positionWritten)
    expect(() => readable(directory, watermark)).toThrow(/SEGMENT_CORRUPT.*ends before offset 1/)
    expect(readable(directory, watermark, { skip: true })).toMatchObject({ offset: 1 })
  })

  test('a stale watermark does not cover batches of a later epoch', () => {
    const directory = temporaryDirectory()
    const first = openPartition(directory)
    append(first, 'a')
    append(first, 'b')
    const stale = { ...watermarkOf(first), offset: 10 }
    first.abandon()
    const second = openPartition(directory)
    // Nothing marks the second writer's record as acknowledged.
    append(second, 'c')
    expect(second.leaseEpoch).toBeGreaterThan(stale.leaseEpoch)
    second.abandon()
    expect(readable(directory, stale, PROVISIONAL)).toMatchObject({ offset: 2 })
  })

  test('records are readable if a later batch proves that they were acknowledged, even if the watermark lags', () => {
    const directory = temporaryDirectory()
    const log = openPartition(directory)
    const watermark = watermarkOf(log)
    appendSynced(log, 'a')
    appendSynced(log, 'b')
    append(log, 'c')
    append(log, 'd')
    log.abandon()
    expect(readable(directory, watermark, PROVISIONAL)).toMatchObject({ offset: 2 })
  })

  test('everything that recovery would keep is readable if there is no watermark', () => {
    const directory = temporaryDirectory()
    const log = openPartition(directory)
    append(log, 'a')
    append(log, 'b')
    log.abandon()
    fs.appendFileSync(path.join(directory, segmentFileName(0)), 'torn')
    expect(readable(directory)).toMatchObject({ offset: 2 })
    expect(openPartition(directory).offsetNext).toBe(2)
  })

  test('the end of a sealed segment is taken from its index, but a provisional tail is still limited by the watermark', () => {
    const directory = temporaryDirectory()
    const log = openPartition(directory, SMALL)
    let early: Watermark | undefined
    for (let n = 0; n < 10; n++) {
      append(log, 'x'.repeat(1500))
      if (n === 4) early = watermarkOf(log)
    }
    const end = watermarkOf(log)
    log.close()
    expect(fs.readdirSync(directory).filter((name) => name.endsWith('.index')).length).toBeGreaterThan(2)
    expect(readable(directory, end)).toMatchObject({ offset: 10 })
    expect(readable(directory)).toMatchObject({ offset: 10 })
    expect(readable(directory, early)).toMatchObject({ offset: 10 })
    expect(readable(directory, early, PROVISIONAL)).toMatchObject({ offset: 5 })
    // With a stale watermark, only the batch stamps show which records were acknowledged.
    expect(readable(directory, { ...end, offset: 0, leaseEpoch: 0 }, PROVISIONAL).offset).toBeLessThan(10)
  })

  test('a missing or empty partition has no readable records', () => {
    const directory = temporaryDirectory()
    expect(readable(path.join(directory, 'nowhere'))).toMatchObject({ offsetFirst: 0, offset: 0 })
    expect(readable(directory)).toMatchObject({ offsetFirst: 0, offset: 0 })
  })
})

test("a live writer's watermark is trusted without reading the files", () => {
  const directory = temporaryDirectory()
  const log = openPartition(directory)
  append(log, 'a')
  const watermark = watermarkOf(log)
  expect(readable(directory, watermark, { isLive: true })).toMatchObject(watermark)
  log.close()
})
