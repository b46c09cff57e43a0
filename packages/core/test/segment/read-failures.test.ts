import { describe, expect, it } from 'vitest'
import { encodeIndex } from '#core/format/index-file.js'
import { FORMAT_VERSION, INDEX_CHECK_AT, INDEX_VERSION_AT } from '#core/format/layout.js'
import { Region } from '#core/format/region.js'
import { encodeStub } from '#core/format/stub.js'
import { loadIndex } from '#core/segment/seal.js'
import { indexFileName, segmentFileName } from '#core/segment/segment-name.js'
import { SegmentReader } from '#core/segment/segment-reader.js'
import type { OpenFile } from '#core/storage/file-system.js'
import { publishFile } from '#core/storage/publish-file.js'
import { withRightCheck } from '../support/checked.js'
import { appendSynced, openPartition, readRecords, refusal } from '../support/partition.js'
import { SimulatedDisk } from '../support/simulated-disk.js'

const DIRECTORY = '/trips/0'
const OBJECT_KEY = 'trips/object'
const SEGMENT = `${DIRECTORY}/${segmentFileName(0)}`

/** While `isCold` is set, its files open as stubs of one object. */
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

describe('a segment reader', () => {
  it('passes over a segment that it has read to the end if the file is gone, but reports a disk error', () => {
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

  it.each([0, 1])('fails if its segment is removed before it has read offset %i', (offset) => {
    const { fs } = written()
    const region = Region.allocate(4096)
    const reader = new SegmentReader(fs, DIRECTORY)
    const { next } = reader.fill(reader.locate(0), region, offset, true)
    reader.close()
    fs.remove(SEGMENT)
    // Stops a reader that would retry forever.
    fs.dieAt = fs.calls + 100
    expect(() => reader.fill(next, region, 5, true)).toThrow('ENOENT')
  })

  it('names the object that holds a corrupt batch of a stub', () => {
    const { fs, second } = written()
    fs.open(SEGMENT, 'write').write(Uint8Array.of(0xff), 0, 1, second)
    fs.isCold = true
    const error = refusal('SEGMENT_CORRUPT', () => readRecords(DIRECTORY, 0, 5, { fs }))
    expect(error).toMatchObject({ position: second, offset: 1, message: expect.stringContaining(OBJECT_KEY) })
  })
})

describe('the index of a stub', () => {
  /** Loads the header of the first index, changes the file, and returns a function that fetches the entries. */
  function changedAfterLoad(change: (bytes: Uint8Array) => Uint8Array) {
    const { fs } = written()
    const bytes = encodeIndex(loadIndex(fs, DIRECTORY, 0)!)
    fs.isCold = true
    const index = loadIndex(fs, DIRECTORY, 0)!
    publishFile(fs, DIRECTORY, indexFileName(0), change(bytes))
    return { fs, entries: () => index.entries }
  }

  it('blames the object for corrupt entries, unless a local file has replaced the stub', () => {
    const { fs, entries } = changedAfterLoad((bytes) => bytes.subarray(0, -1))
    expect(refusal('SEGMENT_CORRUPT', entries).message).toContain(OBJECT_KEY)
    fs.isCold = false
    expect(refusal('SEGMENT_CORRUPT', entries).message).toContain('is not a valid index file')
  })

  it('is not called corrupt if it was rewritten in a later format', () => {
    const { entries } = changedAfterLoad((bytes) =>
      withRightCheck(bytes, INDEX_CHECK_AT, (copy) => copy.writeUInt32LE(FORMAT_VERSION + 1, INDEX_VERSION_AT)),
    )
    refusal('FORMAT_VERSION', entries)
  })

  it('asks for the store if it is opened without one', () => {
    const { fs } = written()
    const stub = encodeStub({ head: new Uint8Array(0), extents: [{ key: OBJECT_KEY, position: 0, length: 200 }] })
    publishFile(fs, DIRECTORY, indexFileName(0), stub)
    expect(refusal('INVALID_ARGUMENT', () => loadIndex(fs, DIRECTORY, 0)).field).toBe('store')
  })
})
