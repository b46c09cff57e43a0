import fs from 'node:fs'
import path from 'node:path'
import { expect, it } from 'vitest'
import { replayWal } from '#core/log/wal/wal-replay.js'
import { segmentFileName } from '#core/segment/segment-name.js'
import { reopenedValues, START_MS } from '../support/partition.js'
import { temporaryDirectory } from '../support/temporary.js'
import { BlockingFileSystem, WalFixture } from '../support/wal-fixture.js'

for (const [what, link] of [
  ['topic', 't0'],
  ['partition', path.join('t0', '0')],
]) {
  it(`a replay keeps the write-ahead log if a ${what} is on a disk that is not mounted`, () => {
    const root = temporaryDirectory()
    const [log, mounted, unmounted] = ['log', 'mounted', 'unmounted'].map((name) => path.join(root, name))
    const fixture = new WalFixture(new BlockingFileSystem(), log).fill()
    fixture.abandon()
    const [{ directory, ends, values }] = fixture.partitions
    // Simulate a power failure that left only the first record in the segment.
    fs.truncateSync(path.join(directory, segmentFileName(0)), ends[0].position)
    fs.renameSync(path.join(log, link), mounted)
    fs.symlinkSync(mounted, path.join(log, link), 'junction')

    fs.renameSync(mounted, unmounted)
    expect(replayWal(fixture.fs, log, START_MS).partitions).toBe(2)
    fs.renameSync(unmounted, mounted)

    expect(reopenedValues(directory)).toEqual(values)
    expect(replayWal(fixture.fs, log, START_MS).failures).toEqual([])
    expect(fixture.files).toEqual([])
  })
}
