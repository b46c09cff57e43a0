import fs from 'node:fs'
import path from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { batchBaseOffset, batchLength, batchRecordCount } from '#core/format/batch.js'
import { Region } from '#core/format/region.js'
import { INDEX_INTERVAL_BYTES, READ_CHUNK_BYTES } from '#core/limits.js'
import type { PartitionLog } from '#core/log/partition-log.js'
import { truncatePartition } from '#core/log/truncate-partition.js'
import { IndexCache } from '#core/segment/index-cache.js'
import { indexFileName, segmentFileName } from '#core/segment/segment-name.js'
import { SegmentReader } from '#core/segment/segment-reader.js'
import { CountingFileSystem } from '../support/counting-file-system.js'
import { appendKeyed, compact } from '../support/keyed.js'
import { openPartition, START_MS, textBatch } from '../support/partition.js'
import { temporaryDirectory } from '../support/temporary.js'

const LARGE = 20_000
const region = Region.allocate(READ_CHUNK_BYTES)

const open = (directory: string) => openPartition(directory, { segmentBytes: 64 * 1024 * 1024 })

function write(log: PartitionLog, batches: number, bytes: number): void {
  for (let count = 0; count < batches; count++) log.appendBatch(textBatch(['x'.repeat(bytes)]).region, 0)
}

/** A partition with one sealed segment of 40 batches for each size. */
function sealed(...sizes: number[]) {
  const directory = temporaryDirectory()
  const log = open(directory)
  for (const bytes of sizes) {
    write(log, 40, bytes)
    log.roll()
  }
  log.close()
  return directory
}

/** Reads up to the batch that contains `offset`, as a new reader does. */
function read(cache: IndexCache, directory: string, offset: number) {
  const files = new CountingFileSystem()
  let lists = 0
  files.list = (folder) => {
    lists++
    return fs.readdirSync(folder)
  }
  const reader = new SegmentReader(files, directory)
  try {
    for (let { start, end } = cache.locate(reader, offset); ;) {
      expect(start.offset).toBeLessThanOrEqual(offset)
      const { bytes, next } = reader.fill(start, region, offset + 1, true, end)
      expect(bytes).toBeGreaterThan(0)
      for (let at = 0; at < bytes; at += batchLength(region, at))
        if (offset < batchBaseOffset(region, at) + batchRecordCount(region, at))
          return { lists, bytesRead: files.bytesRead, batchBytes: batchLength(region, at) }
      ;[start, end] = [next, undefined]
    }
  } finally {
    reader.close()
  }
}

it('reads only the wanted batch of a known segment, and lists no folder', () => {
  const [directory, cache] = [sealed(LARGE, LARGE), new IndexCache()]
  for (const offset of [1, 41]) expect(read(cache, directory, offset).lists).toBe(1)
  for (let offset = 0; offset < 80; offset++) {
    const { lists, bytesRead, batchBytes } = read(cache, directory, offset)
    expect([lists, bytesRead - batchBytes < 1024], `offset ${offset}`).toEqual([0, true])
  }
})

it('reads one index interval of small batches, also in an open segment', () => {
  const [directory, cache] = [temporaryDirectory(), new IndexCache()]
  const log = open(directory)
  onTestFinished(() => log.close())
  write(log, 3000, 4000)
  read(cache, directory, 1)
  for (let offset = 0; offset < 1000; offset += 7) {
    const { lists, bytesRead } = read(cache, directory, offset)
    expect([lists, bytesRead < INDEX_INTERVAL_BYTES + 8000], `offset ${offset}`).toEqual([0, true])
  }
  expect(read(cache, directory, 2999).batchBytes).toBeGreaterThan(4000)
})

it('finds the new records after a segment was truncated and rewritten', () => {
  const [directory, cache] = [temporaryDirectory(), new IndexCache()]
  let log = open(directory)
  write(log, 5, LARGE)
  const cut = { baseOffset: 0, position: log.positionWritten, offset: 5 }
  write(log, 35, LARGE)
  log.roll()
  log.close()
  read(cache, directory, 30)
  truncatePartition(new CountingFileSystem(), directory, cut, START_MS)
  log = open(directory)
  write(log, 35, 9000)
  log.close()
  for (let offset = 39; offset >= 5; offset--) expect(read(cache, directory, offset).batchBytes).toBeLessThan(LARGE)
})

it.each(['before', 'after'])('finds the records of a segment that was compacted %s them', (side) => {
  const [directory, cache] = [temporaryDirectory(), new IndexCache()]
  const log = open(directory)
  onTestFinished(() => log.close())
  const value = 'x'.repeat(LARGE)
  const kept = side === 'before' ? 30 : 10
  for (let index = 0; index < 40; index++)
    appendKeyed(log, [{ key: index >= kept - 10 && index < kept + 10 ? `once ${index}` : 'again', value }])
  for (let roll = 0; roll < 2; roll++) {
    log.roll()
    appendKeyed(log, [{ key: 'again', value }])
  }
  read(cache, directory, kept)
  expect(compact(directory, log).rewritten).toBe(1)
  expect([kept, kept + 1].map((offset) => read(cache, directory, offset).lists)).toEqual([1, 0])
})

it('reports a trimmed offset as out of range, and forgets its segment', () => {
  const [directory, cache] = [sealed(LARGE, LARGE), new IndexCache()]
  read(cache, directory, 30)
  for (const name of [segmentFileName(0), indexFileName(0)]) fs.rmSync(path.join(directory, name))
  expect(() => read(cache, directory, 30)).toThrow(expect.objectContaining({ code: 'OFFSET_OUT_OF_RANGE', first: 40 }))
  expect(cache.bytes).toBe(0)
})

it('reports an accepted loss as a gap, also from its second batch', () => {
  const [directory, cache] = [sealed(LARGE), new IndexCache()]
  const file = path.join(directory, segmentFileName(0))
  const bytes = fs.readFileSync(file)
  const { batchBytes } = read(new IndexCache(), directory, 0)
  for (const offset of [10, 11]) bytes[offset * batchBytes + 1000] ^= 1
  fs.writeFileSync(file, bytes)
  fs.rmSync(path.join(directory, indexFileName(0)))
  openPartition(directory, { recovery: 'skip' }).close()
  const reader = new SegmentReader(new CountingFileSystem(), directory)
  onTestFinished(() => reader.close())
  for (const round of ['uncached', 'cached']) {
    let filled = reader.fill(cache.locate(reader, 11).start, region, 40, true)
    if (filled.bytes > 0) filled = reader.fill(filled.next, region, 40, true)
    expect(filled.gap, round).toEqual({ reason: 'data-loss', from: 10, to: 12 })
  }
})

it('stays within its size', () => {
  const [directory, cache] = [sealed(...Array(8).fill(LARGE)), new IndexCache(2000)]
  for (let offset = 1; offset < 320; offset += 13) {
    read(cache, directory, offset)
    expect([cache.bytes > 0, cache.bytes <= 2000]).toEqual([true, true])
  }
})
