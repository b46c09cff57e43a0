import fs from 'node:fs'
import path from 'node:path'
import { describe, expect, it } from 'vitest'
import { SEGMENT_HEADER_BYTES } from '#core/format/layout.js'
import { type RolledSegment, sealSegment } from '#core/segment/seal.js'
import { indexFileName, segmentFileName } from '#core/segment/segment-name.js'
import { NodeFileSystem } from '#core/storage/node-file-system.js'
import { DamagedFile } from '../support/damage.js'
import { append, openPartition, refusal } from '../support/partition.js'
import { temporaryDirectory } from '../support/temporary.js'

interface Written {
  directory: string
  file: DamagedFile
  /** The position of the segment's second (and last) batch. */
  second: number
  rolled: RolledSegment
}

/** Writes an unsealed segment of two batches, whose index must be built from the file. */
function written(): Written {
  const directory = temporaryDirectory()
  const log = openPartition(directory)
  append(log, 'one')
  const second = log.positionWritten
  append(log, 'two')
  const rolled = { baseOffset: 0, offsetEnd: log.offsetNext, dataBytes: log.positionWritten, index: undefined }
  log.abandon()
  return { directory, file: new DamagedFile(path.join(directory, segmentFileName(0))), second, rolled }
}

describe('a seal', () => {
  it.each<[string, (written: Written) => void, (written: Written) => number]>([
    ['the file is truncated', ({ file, second }) => file.cutAt(second), ({ second }) => second],
    ['the segment has lost its header', ({ file }) => file.zeroFrom(0, SEGMENT_HEADER_BYTES), () => 0],
    ['a batch is corrupt', ({ file, second }) => file.flipByte(second + 100), ({ second }) => second],
  ])('is refused and writes no index if %s', (_, damage, positionOf) => {
    const segment = written()
    const { directory, file, rolled } = segment
    damage(segment)
    const error = refusal('SEGMENT_CORRUPT', () => sealSegment(new NodeFileSystem(), directory, rolled, 0))
    expect(error).toMatchObject({ file: file.path, position: positionOf(segment) })
    expect(fs.existsSync(path.join(directory, indexFileName(0)))).toBe(false)
  })

  it('is refused if the file is truncated, even if the index is already known', () => {
    const { directory, file, second, rolled } = written()
    const index = sealSegment(new NodeFileSystem(), directory, rolled, 0)
    fs.rmSync(path.join(directory, indexFileName(0)))
    file.cutAt(second)
    const error = refusal('SEGMENT_CORRUPT', () =>
      sealSegment(new NodeFileSystem(), directory, { ...rolled, index }, 0),
    )
    expect(error).toMatchObject({ file: file.path, position: second })
    expect(fs.existsSync(path.join(directory, indexFileName(0)))).toBe(false)
  })

  it('builds the index from the file if none is given', () => {
    const { directory, rolled } = written()
    const index = sealSegment(new NodeFileSystem(), directory, rolled, 0)
    expect(index).toMatchObject({ recordCount: 2, batchCount: 2, dataBytes: rolled.dataBytes })
    expect(fs.existsSync(path.join(directory, indexFileName(0)))).toBe(true)
  })
})
