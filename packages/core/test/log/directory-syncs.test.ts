// Operations that remove or rename several files, with a power failure during or after them.

import path from 'node:path'
import { describe, expect, it } from 'vitest'
import { offsetEndOfIndex } from '#core/format/index-file.js'
import { WATERMARKS_FILE } from '#core/format/watermarks-file.js'
import { maybeBeginLog } from '#core/log/begin-log.js'
import { beginPartition } from '#core/log/begin-partition.js'
import { loadProducers } from '#core/log/producers/producer-file.js'
import { quarantinePartition } from '#core/log/recovery/quarantine-partition.js'
import { removeTrimmed } from '#core/log/retention/trim.js'
import { STATE_FILE, writeState } from '#core/log/state-file.js'
import { findMissingPartitions, openKnownPartitions } from '#core/log/topics/known-partitions.js'
import { maybeCommitStage, stageTopic, syncIfCommitted } from '#core/log/topics/topic-stage.js'
import { newTopicConfig, TopicStore } from '#core/log/topics/topic-store.js'
import type { WalOptions } from '#core/log/wal/wal.js'
import { WAL_FOLDER } from '#core/log/wal/wal-folder.js'
import { replayWal } from '#core/log/wal/wal-replay.js'
import { openWatermarks } from '#core/log/watermarks/watermarks.js'
import { finishReplacement, finishReplacements } from '#core/segment/replace-segment.js'
import { loadIndex, loadSegmentHeader } from '#core/segment/seal.js'
import { segmentBases, segmentFileName } from '#core/segment/segment-name.js'
import { publishFile, readWholeFile } from '#core/storage/publish-file.js'
import { verifyLog } from '#core/verify/verify-log.js'
import { trimCursorsBefore } from '../support/cursor-trim.js'
import { appendKeyed, compact } from '../support/keyed.js'
import { openPartition, readValues, refusal, START_MS } from '../support/partition.js'
import { checkPowerFailures } from '../support/power-failures.js'
import { SimulatedDisk } from '../support/simulated-disk.js'
import { WalFixture } from '../support/wal-fixture.js'

const LOG = path.resolve('/log')
const PARTITION = path.join(LOG, 't0', '0')
const BASES = [0, 2, 4, 6]

/** A synced topic with the segments of `BASES`. Each sealed one has a `.producers` file, and two records with the same key. */
function written(): SimulatedDisk {
  const disk = new SimulatedDisk()
  new TopicStore(disk, LOG).open('t0', { segmentBytes: 4096 }, { durability: 'disk' }, 1)
  const log = openPartition(PARTITION, { fs: disk, segmentBytes: 4096, segmentEntries: 2, producersSince: 0 })
  for (let n = 0; n < 7; n++) appendKeyed(log, [{ key: `${n >> 1}`, value: `${n}` }])
  log.close()
  return disk
}

const basesOf = (disk: SimulatedDisk): number[] => segmentBases(disk.list(PARTITION))

function flip(disk: SimulatedDisk, file: string, at: number): void {
  const bytes = readWholeFile(disk, file)
  bytes[at] ^= 1
  publishFile(disk, path.dirname(file), path.basename(file), bytes)
}

function valuesOf(fs: SimulatedDisk): string[] {
  const log = openPartition(PARTITION, { fs, segmentBytes: 4096 })
  log.close()
  return readValues(PARTITION, log, fs)
}

function openLog(disk: SimulatedDisk, opening: number): void {
  openKnownPartitions(disk, LOG, opening)
  openWatermarks(disk, LOG, { opening, pid: 1, openedMs: 1 })
}

describe('a power failure in a partition', () => {
  it("never brings back a trimmed segment without its producers' state", () => {
    const disk = written()
    writeState(disk, PARTITION, { offsetFirst: 4 })
    checkPowerFailures(
      disk,
      () => expect(removeTrimmed(disk, PARTITION, 6, 0)).toBe(2),
      (after) => {
        for (const base of basesOf(after).filter((base) => base > 0))
          expect(loadProducers(after, PARTITION, base), `at ${base}`).toBeDefined()
      },
    )
  })

  it('leaves no hole in a cursor log that is being trimmed', () => {
    const disk = written()
    checkPowerFailures(
      disk,
      () => expect(trimCursorsBefore(disk, PARTITION, 6)).toBe(3),
      (after) => expect(basesOf(after)).toEqual(BASES.slice(-basesOf(after).length)),
    )
  })

  it('leaves no hole in a log that is being truncated by a repair', () => {
    const disk = written()
    flip(disk, path.join(PARTITION, segmentFileName(0)), 64 + 100)
    checkPowerFailures(
      disk,
      () => [...verifyLog({ fs: disk, directory: LOG, repair: 'cut', nowMs: START_MS })],
      (after, isDone) => expect(basesOf(after)).toEqual(isDone ? [0] : BASES.slice(0, basesOf(after).length)),
    )
  })

  it('does not bring back any old file after the partition was reset to empty', () => {
    const disk = written()
    writeState(disk, PARTITION, { offsetFirst: 4 })
    removeTrimmed(disk, PARTITION, 6, 0)
    beginPartition(disk, PARTITION, { offset: 0, producers: [], offsetPurged: 0 })
    disk.losePower(() => 0.9)
    expect(disk.list(PARTITION)).toEqual([STATE_FILE])
  })

  it('during compaction leaves the segment with a matching index', () => {
    const disk = written()
    checkPowerFailures(
      disk,
      () => compact(PARTITION, { openBaseOffset: 4 }, { fs: disk }),
      (after, isDone) => {
        // Finish the replacement, as the next open would.
        finishReplacement(after, PARTITION, 0)
        const { generation } = loadSegmentHeader(after, PARTITION, 0)!
        expect(loadIndex(after, PARTITION, 0)!.generation).toBe(generation)
        if (isDone) expect(generation).toBe(1)
      },
    )
  })

  it('during a merge leaves no segment that the merged one spans', () => {
    const disk = new SimulatedDisk()
    const log = openPartition(PARTITION, { fs: disk, segmentBytes: 4096, segmentEntries: 2 })
    for (let n = 0; n < 9; n++) appendKeyed(log, [{ key: 'same', value: `${n}` }])
    log.close()
    checkPowerFailures(
      disk,
      () => compact(PARTITION, { openBaseOffset: 8 }, { fs: disk }),
      (after, isDone) => {
        finishReplacements(after, PARTITION)
        const bases = basesOf(after)
        const ends = bases.slice(0, -1).map((base) => offsetEndOfIndex(loadIndex(after, PARTITION, base)!))
        expect(ends).toEqual(bases.slice(1))
        if (isDone) expect(bases).toEqual([0, 6, 8])
      },
    )
  })
})

describe('after a power failure, the markers of known partitions', () => {
  it('reveal a folder that has gone missing since the log was opened', () => {
    const disk = written()
    openLog(disk, 1)
    disk.losePower(() => 0.9)
    disk.removeTree(PARTITION)
    expect(findMissingPartitions(disk, LOG)).toMatchObject([{ directory: PARTITION }])
  })

  it('reveal the missing folder of a new partition that has records in the WAL', () => {
    const disk = new SimulatedDisk()
    disk.makeDirectory(LOG)
    openLog(disk, 1)
    const fixture = new WalFixture(disk, LOG, 1).fill()
    disk.losePower(() => 0.9)
    disk.removeTree(PARTITION)
    expect(replayWal(disk, LOG, START_MS).failures).toMatchObject([{ directory: PARTITION }])
    expect(fixture.files).toHaveLength(1)
  })

  it('do not report a deleted topic', () => {
    const disk = written()
    openLog(disk, 1)
    checkPowerFailures(
      disk,
      () => new TopicStore(disk, LOG).delete('t0', START_MS),
      (after) => expect(findMissingPartitions(after, LOG)).toEqual([]),
    )
  })

  it('do not report a topic deleted by an earlier release, even if the next open picks the same random id as that release did', () => {
    const disk = written()
    openLog(disk, 1)
    // The earlier release leaves the markers alone.
    disk.remove(path.join(LOG, WATERMARKS_FILE))
    openWatermarks(disk, LOG, { opening: 2, pid: 1, openedMs: 1 })
    disk.removeTree(path.dirname(PARTITION))
    disk.syncDirectory(LOG)
    checkPowerFailures(
      disk,
      () => openLog(disk, 2),
      (after) => expect(findMissingPartitions(after, LOG)).toEqual([]),
    )
  })
})

it('a power failure keeps a new log, and a topic whose stage was committed', async () => {
  const disk = new SimulatedDisk()
  disk.makeDirectory(LOG)
  checkPowerFailures(
    disk,
    () => maybeBeginLog(disk, LOG, '0'.repeat(32), { opening: 1, pid: 1, openedMs: 1 }),
    (after, isDone) => isDone && expect(after.list(LOG).sort()).toEqual(['.partitions', 'log.id', WATERMARKS_FILE]),
  )
  expect(stageTopic(disk, LOG, newTopicConfig('t0', {}, { durability: 'disk', createdMs: 1 }))).toBe(true)
  checkPowerFailures(
    disk,
    () => maybeCommitStage(disk, LOG, 't0') && syncIfCommitted(disk, LOG, 't0'),
    (after, isDone) => {
      if (isDone || after.exists(PARTITION)) expect(new TopicStore(after, LOG).get('t0').createdMs).toBe(1)
    },
  )
})

it("a power failure leaves a topic in a container's image either whole or deleted without a trace", () => {
  const disk = written()
  const [folder, values] = [path.dirname(PARTITION), valuesOf(disk)]
  const rename = disk.rename.bind(disk)
  disk.rename = (from, to) => {
    if (from === folder) throw Object.assign(new Error('cross-device link'), { code: 'EXDEV' })
    rename(from, to)
  }
  checkPowerFailures(
    disk,
    () => new TopicStore(disk, LOG).delete('t0', START_MS),
    (after, isDone) => {
      const store = new TopicStore(after, LOG)
      store.finishDeletions()
      if (store.has('t0') && !isDone) expect(valuesOf(after)).toEqual(values)
      else expect(after.exists(folder)).toBe(false)
    },
  )
})

describe('a power failure in a log that uses a WAL', () => {
  const filled = (options: Partial<WalOptions> = {}) => new WalFixture(new SimulatedDisk(), LOG, 2, options).fill()

  /** Renames the topic's folder for deletion, but makes the directory sync fail. */
  function halfDelete(disk: SimulatedDisk): void {
    disk.coming.set('directory sync error', 0)
    expect(() => new TopicStore(disk, LOG).delete('t0', START_MS)).toThrow('EIO')
  }

  it.each<[string, (fixture: WalFixture<SimulatedDisk>) => unknown]>([
    ['a replay', ({ fs }) => replayWal(fs, LOG, START_MS)],
    ['a checkpoint', (fixture) => fixture.wait(60_000).wait(60_000)],
  ])('never brings back a deleted topic without its records, even if %s removes the WAL', (_, removeWal) => {
    const fixture = filled()
    const [partition] = fixture.partitions
    // The ticket stays, because it cannot be cleared.
    fixture.fs.rates.set('write error', 2)
    expect(() => partition.log!.close()).toThrow('EIO')
    fixture.fs.rates.clear()
    halfDelete(fixture.fs)
    checkPowerFailures(
      fixture.fs,
      () => removeWal(fixture),
      (after) => {
        if (after.exists(PARTITION)) expect(valuesOf(after)).toEqual(partition.values)
      },
    )
    expect(fixture.files).toEqual([])
  })

  it('during a replay does not hide a damaged WAL file from the next replay, and the file is kept under the reported name', () => {
    // The checkpoint never ends, so there are two files.
    const fixture = filled({ checkpointMs: 1, checkpointSyncs: 0 }).wait(1).round()
    const { fs, files } = fixture
    expect(files).toHaveLength(2)
    fs.losePower(() => 0.1)
    const positionIn = (file: string) => Buffer.from(readWholeFile(fs, file)).indexOf(fixture.partitions[0].values[1])
    const older = files.find((file) => positionIn(file) >= 0)!
    flip(fs, older, positionIn(older))
    const kept: string[] = []
    checkPowerFailures(
      fs,
      () => kept.push(...replayWal(fs, LOG, START_MS).kept),
      (after, isDone) => {
        if (isDone) expect(kept.map((file) => after.exists(file))).toEqual([true])
        expect(refusal('SEGMENT_CORRUPT', () => valuesOf(after)).message).toContain(WAL_FOLDER)
      },
    )
  })

  it('while a partition is being put aside leaves it either empty or refused as corrupt', () => {
    const { fs, files } = filled()
    fs.losePower(() => 0.1)
    fs.remove(files[0])
    fs.syncDirectory(path.join(LOG, WAL_FOLDER))
    checkPowerFailures(
      fs,
      () => quarantinePartition(fs, PARTITION, 1, START_MS),
      (after) => {
        if (basesOf(after).length > 0) refusal('SEGMENT_CORRUPT', () => valuesOf(after))
      },
    )
    expect(valuesOf(fs)).toEqual([])
  })
})
