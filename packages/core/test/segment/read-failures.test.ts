import { describe, expect, it } from 'vitest'
import { encodeIndex } from '#core/format/index-file.js'
import { FORMAT_VERSION, INDEX_CHECK_AT, INDEX_VERSION_AT, SEGMENT_HEADER_BYTES } from '#core/format/layout.js'
import { Region } from '#core/format/region.js'
import { encodeStub } from '#core/format/stub.js'
import { loadIndex } from '#core/segment/seal.js'
import { indexFileName, segmentFileName } from '#core/segment/segment-name.js'
import { SegmentReader } from '#core/segment/segment-reader.js'
import type { OpenFile } from '#core/storage/file-system.js'
import { publishFile, readWholeFile } from '#core/storage/publish-file.js'
import { withRightCheck } from '../support/checked.js'
import { appendKeyed, compact, readKeyed } from '../support/keyed.js'
import { appendSynced, openPartition, readRecords, refusal } from '../support/partition.js'
import { SimulatedDisk } from '../support/simulated-disk.js'

const DIRECTORY = '/trips/0'
const OBJECT_KEY = 'trips/object'
const SEGMENT = `${DIRECTORY}/${segmentFileName(0)}`

/** A simulated disk whose files, while `isCold` is set, open as stubs that all refer to the same object in the store. */
class TieredDisk extends SimulatedDisk {
  isCold = false

  override open(name: string, mode: 'read' | 'write' | 'create'): OpenFile {
    const file = super.open(name, mode)
    return this.isCold ? { ...file, stub: { offsetEnd: 0, distrust: () => [OBJECT_KEY] } } : file
  }
}

/** Writes five records, two to a segment. `second` is the position of the second batch. */
function written(): { fs: TieredDisk; second: number } {
  const fs = new TieredDisk()
  const log = openPartition(DIRECTORY, { fs, segmentEntries: 2 })
  appendSynced(log, 'a')
  const second = log.positionWritten
  for (const value of 'bcde') appendSynced(log, value)
  log.close()
  return { fs, second }
}

it('an index that is removed just before it is opened counts as missing', () => {
  const { fs } = written()
  const exists = fs.exists.bind(fs)
  fs.exists = (name) => {
    const isThere = exists(name)
    fs.remove(name)
    return isThere
  }
  expect(loadIndex(fs, DIRECTORY, 0)).toBeUndefined()
})

describe('a segment reader', () => {
  it.each([
    ['compacted', 1],
    ['original', 2],
  ])('reports an empty %s file beside a compacted index, and looks for a merge %i times', (file, looks) => {
    const fs = new SimulatedDisk()
    const log = openPartition(DIRECTORY, { fs, segmentEntries: 3 })
    for (const key of 'aabcde') appendKeyed(log, [{ key, value: key }])
    log.roll()
    log.close()
    const original = readWholeFile(fs, SEGMENT)
    expect(compact(DIRECTORY, { openBaseOffset: 6 }, { fs }).rewritten).toBe(1)
    const bytes = file === 'original' ? original : readWholeFile(fs, SEGMENT)
    publishFile(fs, DIRECTORY, segmentFileName(0), bytes.subarray(0, SEGMENT_HEADER_BYTES))
    const list = fs.list.bind(fs)
    let listings = 0
    fs.list = (directory) => {
      expect(++listings, 'listings').toBeLessThanOrEqual(1 + looks)
      return list(directory)
    }
    refusal('SEGMENT_CORRUPT', () => readKeyed(DIRECTORY, 0, 6, fs))
    expect(listings).toBe(1 + looks)
  })

  it('moves on to the next segment if a fully read one was removed, but reports a disk error', () => {
    const { fs } = written()
    const region = Region.allocate(4096)
    const reader = new SegmentReader(fs, DIRECTORY)
    const { next } = reader.fill(reader.locate(0), region, 5, true)
    expect(next).toMatchObject({ baseOffset: 0, offset: 2 })
    reader.close()
    fs.coming.set('read error', 0)
    expect(() => reader.fill(next, region, 5, true)).toThrow('EIO')
    fs.remove(SEGMENT)
    expect(reader.fill(next, region, 5, true).next).toMatchObject({ baseOffset: 2, offset: 4 })
  })

  it.each([0, 1])('fails if the segment that holds offset %i is removed before that offset is read', (offset) => {
    const { fs } = written()
    const region = Region.allocate(4096)
    const reader = new SegmentReader(fs, DIRECTORY)
    const { next } = reader.fill(reader.locate(0), region, offset, true)
    reader.close()
    fs.remove(SEGMENT)
    // Kill the process after 100 more calls, in case the reader retries forever.
    fs.dieAt = fs.calls + 100
    expect(() => reader.fill(next, region, 5, true)).toThrow('ENOENT')
  })

  it('names the object in the store when a batch read through a stub is corrupt', () => {
    const { fs, second } = written()
    fs.open(SEGMENT, 'write').write(Uint8Array.of(0xff), 0, 1, second)
    fs.isCold = true
    const error = refusal('SEGMENT_CORRUPT', () => readRecords(DIRECTORY, 0, 5, { fs }))
    expect(error).toMatchObject({ position: second, offset: 1, message: expect.stringContaining(OBJECT_KEY) })
  })
})

describe('loading an index that is a stub', () => {
  /** Loads the header of the first index, changes the file, and returns a function that fetches the entries. */
  function changedAfterLoad(change: (bytes: Uint8Array) => Uint8Array) {
    const { fs } = written()
    const bytes = encodeIndex(loadIndex(fs, DIRECTORY, 0)!)
    fs.isCold = true
    const index = loadIndex(fs, DIRECTORY, 0)!
    publishFile(fs, DIRECTORY, indexFileName(0), change(bytes))
    return { fs, entries: () => index.entries }
  }

  it("reports corrupt entries with the object's key, unless a local file has replaced the stub", () => {
    const { fs, entries } = changedAfterLoad((bytes) => bytes.subarray(0, -1))
    expect(refusal('SEGMENT_CORRUPT', entries).message).toContain(OBJECT_KEY)
    fs.isCold = false
    expect(refusal('SEGMENT_CORRUPT', entries).message).toContain('is not a valid index file')
  })

  it('fails with FORMAT_VERSION, not as corruption, if the index was rewritten in a newer format', () => {
    const { entries } = changedAfterLoad((bytes) =>
      withRightCheck(bytes, INDEX_CHECK_AT, (copy) => copy.writeUInt32LE(FORMAT_VERSION + 1, INDEX_VERSION_AT)),
    )
    refusal('FORMAT_VERSION', entries)
  })

  it('fails with INVALID_ARGUMENT if no object store is configured', () => {
    const { fs } = written()
    const stub = encodeStub({ head: new Uint8Array(0), extents: [{ key: OBJECT_KEY, position: 0, length: 200 }] })
    publishFile(fs, DIRECTORY, indexFileName(0), stub)
    expect(refusal('INVALID_ARGUMENT', () => loadIndex(fs, DIRECTORY, 0)).field).toBe('store')
  })
})
