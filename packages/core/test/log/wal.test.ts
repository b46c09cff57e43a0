import path from 'node:path'
import { describe, expect, it } from 'vitest'
import { backupLog } from '#core/backup/backup-log.js'
import { compactPartition } from '#core/compaction/compact-partition.js'
import { beginPartition } from '#core/log/begin-partition.js'
import { quarantinePartition } from '#core/log/recovery/quarantine-partition.js'
import { loadState, loadTicket, writeState } from '#core/log/state-file.js'
import { isName } from '#core/log/topics/names.js'
import { viewTopic } from '#core/log/topics/view-topic.js'
import { Wal, type WalOptions } from '#core/log/wal/wal.js'
import { readWal, WAL_FOLDER } from '#core/log/wal/wal-folder.js'
import { replayWal } from '#core/log/wal/wal-replay.js'
import type { RecoveryMode } from '#core/segment/recovery.js'
import { loadSegmentHeader } from '#core/segment/seal.js'
import { indexFileName, segmentFileName } from '#core/segment/segment-name.js'
import type { FileSystem } from '#core/storage/file-system.js'
import { fileBytes, readWholeFile } from '#core/storage/publish-file.js'
import type { RepairMode } from '#core/verify/repair-partition.js'
import { verifyLog } from '#core/verify/verify-log.js'
import { WalPartition } from '../simulation/wal-partition.js'
import { DeferredSyncs } from '../support/deferred-syncs.js'
import { appendKeyed } from '../support/keyed.js'
import { openPartition, readValues, refusal, START_MS } from '../support/partition.js'
import { randomOf } from '../support/random.js'
import { SimulatedDisk } from '../support/simulated-disk.js'
import { WalFixture } from '../support/wal-fixture.js'

const LOG = path.resolve('/log')
type Fixture = WalFixture<SimulatedDisk>

const start = (count = 3, options: Partial<WalOptions> = {}): Fixture =>
  new WalFixture(new SimulatedDisk(), LOG, count, options)

/** Simulates a power failure that loses every unsynced sector, but does not bring back removed WAL files. */
function losePower(fixture: Fixture): Fixture {
  fixture.abandon()
  fixture.fs.syncDirectory(path.join(LOG, WAL_FOLDER))
  fixture.fs.losePower(() => 0.1)
  return fixture
}

function valuesOf(fs: SimulatedDisk, directory: string, recovery: RecoveryMode = 'strict'): string[] {
  const log = openPartition(directory, { fs, recovery })
  log.close()
  return readValues(directory, log, fs)
}

/** Replays the WAL, and checks that each partition has exactly its acknowledged records and no ticket. */
function expectRecovered({ fs, partitions }: Fixture): void {
  expect(replayWal(fs, LOG, START_MS)).toMatchObject({ kept: [], failures: [] })
  for (const { directory, values, acknowledged } of partitions) {
    expect(loadTicket(fs, directory)).toBeUndefined()
    expect(acknowledged.offset).toBe(values.length)
    expect(valuesOf(fs, directory)).toEqual(values)
  }
}

function syncsDuring(disk: SimulatedDisk, action: () => void): string[] {
  const names: string[] = []
  disk.trace = (line) => void names.push(...(/^\d+ sync (.*)/.exec(line)?.slice(1) ?? []))
  action()
  disk.trace = undefined
  return names
}

function flipBit(fs: SimulatedDisk, file: string, position: number): void {
  const handle = fs.open(file, 'write')
  handle.write(Uint8Array.of(readWholeFile(fs, file)[position] ^ 1), 0, 1, position)
  handle.sync()
}

const findingsOf = (fs: SimulatedDisk, repair?: RepairMode): string[] =>
  [...verifyLog({ fs, directory: LOG, repair, nowMs: START_MS })].flatMap(({ partitions, remaining }) => [
    ...partitions.flatMap(({ findings }) => findings.map(({ kind }) => kind)),
    ...remaining.map(({ kind }) => `remaining ${kind}`),
  ])

describe('a write-ahead log', () => {
  it('makes writes to many partitions durable with one sync', () => {
    const fixture = start(20).fill()
    expect(syncsDuring(fixture.fs, () => fixture.round())).toEqual([path.basename(fixture.files[0])])
    expectRecovered(losePower(fixture))
    expect(fixture.files).toEqual([])
  })

  it('uses a folder name that is not a valid topic name', () => {
    expect(isName(WAL_FOLDER)).toBe(false)
  })

  it('admits partitions that repeatedly sync together, but not those that sync one at a time', () => {
    const fixture = start(8, { scoreToEnter: undefined })
    for (let turn = 0; turn < 20; turn++) for (const partition of fixture.partitions) fixture.round([partition])
    expect([fixture.wal.tickets, fixture.files, fixture.wal.dueInMs]).toEqual([0, [], Number.POSITIVE_INFINITY])
    const together = (): void => {
      for (const partition of fixture.partitions) partition.append('a')
      for (const partition of fixture.partitions) partition.log!.wal!.requestSync()
      for (const partition of fixture.partitions) partition.syncSegments()
      fixture.wait()
    }
    for (let round = 0; round < 4; round++) together()
    expect(fixture.wal.tickets).toBe(0)
    for (let round = 0; round < 5; round++) together()
    expect(fixture.wal.tickets).toBe(8)
  })

  it.each([
    ['are admitted if one request in four is shared', true, 4, 2],
    ['stay outside, also the quiet one, if one request in ten is shared', true, 10, 0],
    ['stay outside if their thread can sync both at once', false, 1, 0],
  ])('two partitions %s', (_what, isBlocking, period, tickets) => {
    const fixture = start(2, { scoreToEnter: undefined, isBlocking })
    for (let round = 0; round < 200; round++) {
      const waiting = fixture.partitions.slice(0, round % period === 0 ? 2 : 1)
      for (const partition of waiting) partition.append('a')
      for (const partition of waiting) partition.log!.wal!.requestSync()
      for (const partition of waiting) partition.syncSegments()
      fixture.wait()
    }
    expect(fixture.wal.tickets).toBe(tickets)
  })

  it('writes only a few tickets in one turn', () => {
    const fixture = start(60)
    const syncs = syncsDuring(fixture.fs, () => fixture.round())
    expect(syncs.filter((name) => name === 'partition.state')).toHaveLength(16)
    fixture.wait()
    expect(fixture.partitions.filter(({ directory }) => loadTicket(fixture.fs, directory))).toHaveLength(60)
  })

  it('is bypassed by a large write, which is made durable by syncing its segment', () => {
    const fixture = start().fill()
    const [partition] = fixture.partitions
    partition.append('large'.padEnd(70_000, '.'))
    expect(syncsDuring(fixture.fs, () => fixture.round([partition]))).toContain(segmentFileName(0))
    expect(fileBytes(fixture.fs, fixture.files[0])).toBeLessThan(20_000)
    expectRecovered(losePower(fixture.round()))
  })

  it('does not acknowledge a write that arrived after the sync request and bypassed the WAL', () => {
    const fixture = start().fill()
    const [partition] = fixture.partitions
    partition.append('small')
    partition.requestSync()
    partition.append('large'.padEnd(70_000, '.'))
    expectRecovered(losePower(fixture.wait()))
  })

  it("is bypassed by a new segment's first write, which is made durable by syncing the segment", () => {
    const fixture = start().fill()
    fixture.partitions[0].roll()
    expectRecovered(losePower(fixture.round()))
  })

  it('keeps its ticket in the state file when a trim or a fence updates that file, and does not undo their changes', () => {
    const { fs, partitions } = start().fill()
    const [{ directory, log }] = partitions
    const held = loadTicket(fs, directory)
    writeState(fs, directory, { offsetFirst: 1, epochFenced: 7 })
    expect(loadTicket(fs, directory)).toEqual(held)
    log!.close()
    expect(loadState(fs, directory)).toMatchObject({ offsetFirst: 1, epochFenced: 7 })
  })

  it('releases all tickets, files and timers when idle', () => {
    const fixture = start().fill().wait(10_000)
    expect([fixture.wal.tickets, fixture.files, fixture.wal.dueInMs]).toEqual([0, [], Number.POSITIVE_INFINITY])
    losePower(fixture)
    for (const { directory } of fixture.partitions) expect(loadTicket(fixture.fs, directory)).toBeUndefined()
    expectRecovered(fixture)
  })

  it('keeps the tickets of busy partitions through a checkpoint, and removes the old file', () => {
    const fixture = start(3, { checkpointBytes: 5000 }).fill()
    const [first] = fixture.files
    fixture.wait()
    expect([fixture.wal.counts.checkpoints, fixture.wal.tickets, fixture.files.length]).toEqual([1, 3, 1])
    expect(fixture.files).not.toContain(first)
    expectRecovered(losePower(fixture))
  })

  it('keeps the old file until the new one has synced its list of tickets', () => {
    const disk = new SimulatedDisk()
    const syncs = new DeferredSyncs(disk, () => 0.9)
    const fixture = new WalFixture(disk, LOG, 3, { fs: syncs.fs, isBlocking: false, checkpointMs: 1000 }).round()
    syncs.endOne()
    expect(fixture.wait().wait(1000).files).toHaveLength(2)
    syncs.endOne()
    expect([fixture.wait().files.length, fixture.wal.tickets]).toEqual([1, 3])
  })

  it('stays at two files of bounded size while a partition blocks the checkpoint', () => {
    const fixture = start(3, { checkpointBytes: 5000 }).fill()
    const [stuck, busy] = fixture.partitions
    stuck.syncSegments = () => {}
    for (let round = 0; round < 20; round++) fixture.round([busy]).wait(100)
    expect(fixture.files).toHaveLength(2)
    // Without a sync request, the entries stay in memory until the frame is full.
    for (let write = 0; write < 120; write++) busy.append('a'.padEnd(60_000, '.'))
    expect(busy.log!.wal!.requestSync()).toBe(false)
    busy.requestSync()
    expectRecovered(losePower(fixture))
  })

  it('continues to checkpoint while one partition cannot release its ticket', () => {
    const fixture = start(3, { checkpointBytes: 5000 }).fill()
    const [stuck, busy] = fixture.partitions
    stuck.abandon()
    for (let round = 0; round < 60; round++) fixture.round([busy]).wait(100)
    expect(fixture.wal.counts.checkpoints).toBeGreaterThan(5)
    expect(fixture.files.length).toBeLessThanOrEqual(3)
    expectRecovered(losePower(fixture))
  })

  for (const fault of ['sync error', 'write error', 'disk full'] as const)
    it(`falls back to segment syncs if it fails, and refuses no record: ${fault}`, () => {
      const errors: unknown[] = []
      const fixture = start(3, { onError: (error) => errors.push(error) }).fill()
      for (const partition of fixture.partitions) {
        partition.append('last'.padEnd(600, '.'))
        partition.requestSync()
      }
      fixture.fs.coming.set(fault, 0)
      fixture.wait()
      expect([errors.length, fixture.wal.tickets, fixture.files]).toEqual([1, 0, []])
      expect(fixture.round().wal.tickets).toBe(0)
      expect(fixture.wait(10_000).round().wal.tickets).toBe(3)
      expectRecovered(losePower(fixture))
    })

  it("restores a segment's dropped pages after its sync has failed, and keeps its file until then", () => {
    const fixture = start().fill()
    fixture.fs.coming.set('sync error', 0)
    fixture.wait(10_000).wait(5000)
    const [failed] = fixture.partitions
    expect([failed.log, fixture.files.length]).toEqual([undefined, 1])
    failed.cut()
    expect(fixture.wait(1000).files).toEqual([])
    expectRecovered(losePower(fixture))
  })

  it('does not trust the sync on close if an earlier sync of the partition failed', () => {
    const fixture = start().fill()
    const { log } = fixture.partitions[0]
    fixture.fs.coming.set('sync error', 0)
    expect(() => log!.sync()).toThrow('EIO')
    log!.close()
    expectRecovered(losePower(fixture))
  })

  it('also syncs full segments when the partition closes', () => {
    const fixture = start().fill()
    fixture.partitions[0].roll()
    fixture.partitions[0].close()
    expectRecovered(losePower(fixture))
  })

  it('replays the entries of an abandoned partition on close', () => {
    const fixture = start().fill()
    const [abandoned, ...others] = fixture.partitions
    abandoned.abandon()
    for (const partition of others) partition.close()
    fixture.wal.close()
    expect(fixture.files).toEqual([])
    expectRecovered(losePower(fixture))
  })
})

describe('the zeros after the last frame', () => {
  const zeroBytes = ({ fs, files, wal }: Fixture): number => fileBytes(fs, files[0]) - wal.counts.bytes

  it('keep the size of the file constant for most syncs, and take little space', () => {
    const fixture = start().fill()
    const sizes = new Set<number>()
    for (let round = 0; round < 200; round++) {
      sizes.add(fileBytes(fixture.fs, fixture.round().files[0]))
      expect(zeroBytes(fixture)).toBeLessThan(Math.min(fixture.wal.counts.bytes, 128 * 1024) + 4096)
    }
    expect(sizes.size).toBeLessThan(10)
    expectRecovered(losePower(fixture))
  })

  it('are also written in the file that a checkpoint begins', () => {
    const fixture = start(3, { checkpointBytes: 5000 }).fill().wait()
    expect([fixture.wal.counts.checkpoints, fileBytes(fixture.fs, fixture.files[0])]).toEqual([1, 4096])
  })

  it('are not written after large frames', () => {
    expect(zeroBytes(start(40).fill())).toBe(0)
  })

  it('are given back at once if they fill the disk, and no record is refused', () => {
    const errors: unknown[] = []
    const fixture = start(3, { onError: (error) => errors.push(error) }).fill()
    while (zeroBytes(fixture) > 2000) fixture.round()
    const [file] = fixture.files
    // The checkpoint that would remove the file has to wait.
    const [slow] = fixture.partitions
    const { syncSegments } = slow
    slow.syncSegments = () => {}
    fixture.fs.bytesFree = 8000
    fixture.round()
    expect([errors, fixture.files, zeroBytes(fixture)]).toMatchObject([[{ code: 'ENOSPC' }], [file], 0])
    slow.syncSegments = syncSegments
    expect(fixture.wait(1000).files).toEqual([])
    expectRecovered(losePower(fixture))
  })

  it('are not taken for damage by a reader that a running writer overtakes', () => {
    const { fs } = start().fill()
    let overtaken = 0
    const racing: Pick<FileSystem, 'exists' | 'list' | 'open'> = {
      exists: (file) => fs.exists(file),
      list: (directory) => fs.list(directory),
      open(name, mode) {
        const file = fs.open(name, mode)
        const read: typeof file.read = (target, ...range) => {
          const bytes = file.read(target, ...range)
          // The first read misses the second frame, and the second read the third.
          if (overtaken < 2) target.fill(0, 1000 + 2500 * overtaken, 1500 + 2500 * overtaken++)
          return bytes
        }
        return { ...file, read }
      },
    }
    expect([readWal(racing as FileSystem, LOG, 0), overtaken]).toEqual([readWal(fs, LOG, 0), 2])
  })
})

describe('a replay', () => {
  it('can be rerun after a power failure at any call', () => {
    const fixture = losePower(start().fill())
    for (let calls = 0, isDone = false; !isDone; calls++) {
      const fs = fixture.fs.clone()
      fs.callsLeft = calls
      try {
        replayWal(fs, LOG, START_MS)
      } catch (error) {
        expect(error).toMatchObject({ code: 'EIO' })
      }
      isDone = !fs.isDead
      fs.losePower(calls % 2 === 0 ? randomOf(calls) : () => 0.1)
      expectRecovered({ ...fixture, fs } as Fixture)
    }
  })

  it('that failed for a partition is completed when that partition is opened', () => {
    const { fs, partitions } = losePower(start().fill())
    fs.coming.set('sync error', 0)
    expect(replayWal(fs, LOG, START_MS).failures).toMatchObject([{ directory: partitions[0].directory }])
    fs.syncDirectory(path.join(LOG, WAL_FOLDER))
    fs.losePower(() => 0.1)
    expect(valuesOf(fs, partitions[0].directory)).toEqual(partitions[0].values)
  })

  it("for one writer does not touch another writer's files and tickets", () => {
    const fixture = start()
    const other = new Wal({
      fs: fixture.fs,
      directory: LOG,
      writer: 1,
      now: () => 0,
      isBlocking: true,
      scoreToEnter: 0,
    })
    const [moved] = fixture.partitions
    moved.close()
    moved.open(other)
    fixture.fill()
    other.turn()
    expect(replayWal(fixture.fs, LOG, START_MS, 1).partitions).toBe(1)
    expect(fixture.files.map((file) => path.basename(file)[0])).toEqual(['0'])
    expect(fixture.partitions.map(({ directory }) => loadTicket(fixture.fs, directory)?.isCurrent)).toEqual([
      undefined,
      true,
      true,
    ])
  })

  it('finds a topic whose folder was renamed', () => {
    const { fs, partitions } = losePower(start().fill())
    fs.rename(path.join(LOG, 't0'), path.join(LOG, 'renamed'))
    replayWal(fs, LOG, START_MS)
    expect(valuesOf(fs, path.join(LOG, 'renamed', '0'))).toEqual(partitions[0].values)
  })

  it('does not restore truncated records', () => {
    const fixture = start().fill()
    const [partition] = fixture.partitions
    partition.discardFrom(partition.ends[1])
    partition.cut()
    // A full disk has no room for the index, so the segment is reopened for writes.
    fixture.fs.remove(path.join(partition.directory, indexFileName(0)))
    partition.open(fixture.wal)
    expectRecovered(losePower(fixture.round().wait().round()))
  })

  for (const [name, reset] of [
    [
      'a partition reset',
      (fs, directory) => beginPartition(fs, directory, { offset: 0, producers: [], offsetPurged: 0 }),
    ],
    ['the files are moved aside', (fs, directory) => quarantinePartition(fs, directory, 1, START_MS)],
  ] satisfies [string, (fs: SimulatedDisk, directory: string) => void][])
    it(`is not needed, even if the WAL is lost, after ${name}`, () => {
      const { fs, files, partitions } = losePower(start().fill())
      fs.remove(files[0])
      reset(fs, partitions[0].directory)
      expect(valuesOf(fs, partitions[0].directory)).toEqual([])
    })

  it('writes nothing into another segment of the same name', () => {
    const { fs, partitions } = losePower(start().fill())
    const [own, other] = partitions.map(({ directory }) => path.join(directory, segmentFileName(0)))
    fs.rename(other, own)
    const before = readWholeFile(fs, own)
    replayWal(fs, LOG, START_MS)
    expect(Buffer.compare(readWholeFile(fs, own), before)).toBe(0)
  })

  it('writes nothing into a segment that is sealed', () => {
    const fixture = start(1).fill()
    fixture.partitions[0].roll()
    fixture.partitions[0].syncSegments()
    losePower(fixture)
    expect(syncsDuring(fixture.fs, () => replayWal(fixture.fs, LOG, START_MS))).not.toContain(segmentFileName(0))
  })

  it('writes nothing into a segment that was compacted and has lost its index', () => {
    const fixture = start(1).fill()
    const { fs } = fixture
    const [partition] = fixture.partitions
    const { directory, log } = partition
    for (const value of ['old', 'new']) appendKeyed(log!, [{ key: 'k', value }])
    log!.wal!.requestSync()
    fixture.wait()
    partition.roll()
    partition.syncSegments()
    // The newest sealed segment is never rewritten.
    appendKeyed(log!, [{ key: 'other', value: 'a' }])
    partition.roll()
    partition.syncSegments()
    compactPartition({ fs, directory, openBase: 7, deleteGraceMs: 0, nowMs: START_MS, isStopped: () => false })
    expect(loadSegmentHeader(fs, directory, 0)?.generation).toBe(1)
    fs.remove(path.join(directory, indexFileName(0)))
    const file = path.join(directory, segmentFileName(0))
    const before = readWholeFile(fs, file)
    replayWal(fs, LOG, START_MS)
    expect(Buffer.compare(readWholeFile(fs, file), before)).toBe(0)
  })
})

describe('a write-ahead log that is lost or damaged', () => {
  /** The WAL has four frames: the ticket list and three rounds of writes. `left` is the number of records that tail mode keeps. */
  const cases: [string, (fixture: Fixture) => void, left: number][] = [
    ['is missing', ({ fs, files }) => fs.remove(files[0]), 1],
    ['has a damaged frame before an intact one', ({ fs, files }) => flipBit(fs, files[0], 3500), 2],
    ['has a damaged frame header before an intact frame', ({ fs, files }) => flipBit(fs, files[0], 16), 4],
  ]

  for (const [what, damage, left] of cases) {
    it(`is reported as corruption of acknowledged data if it ${what}`, () => {
      const fixture = losePower(start().fill())
      const { fs, partitions } = fixture
      damage(fixture)
      const damaged = fixture.files.length
      expect(replayWal(fs, LOG, START_MS).kept).toHaveLength(damaged)
      const [strict, tail, skip] = partitions
      for (let attempt = 0; attempt < 2; attempt++)
        expect(refusal('SEGMENT_CORRUPT', () => valuesOf(fs, strict.directory)).message).toContain('write-ahead log')
      refusal('SEGMENT_CORRUPT', () => viewTopic(fs, LOG, 't0'))
      expect(valuesOf(fs, tail.directory, 'tail')).toEqual(tail.values.slice(0, left))
      expect(valuesOf(fs, tail.directory)).toEqual(tail.values.slice(0, left))
      // Skip mode also keeps the records after the damage.
      expect(openPartition(skip.directory, { fs, recovery: 'skip' }).offsetNext).toBe(damaged === 0 ? 1 : 4)
      expect(loadTicket(fs, skip.directory)).toBeUndefined()
    })

    it(`is reported by verify, and accepted by a repair, if it ${what}`, () => {
      const fixture = losePower(start().fill())
      damage(fixture)
      expect(findingsOf(fixture.fs)).toEqual(['wal', 'wal', 'wal'])
      expect(findingsOf(fixture.fs, 'cut').filter((kind) => kind.includes('wal'))).toEqual(['wal', 'wal', 'wal'])
      expect(findingsOf(fixture.fs)).toEqual([])
      for (const { directory, values } of fixture.partitions)
        expect(valuesOf(fixture.fs, directory)).toEqual(values.slice(0, left))
    })
  }

  it('is treated as a torn write if only its last frame is damaged', () => {
    const { fs, files, partitions, wal } = losePower(start().fill())
    flipBit(fs, files[0], wal.counts.bytes - 1)
    expect(replayWal(fs, LOG, START_MS)).toEqual({ partitions: 3, kept: [], failures: [] })
    expect(valuesOf(fs, partitions[0].directory)).toEqual(partitions[0].values.slice(0, 3))
  })
})

describe('a read-only process', () => {
  const COPY = path.resolve('/copy')
  function backUp(fs: SimulatedDisk): void {
    fs.makeDirectory(COPY)
    Array.from(backupLog({ fs, directory: LOG, target: COPY, verify: true, nowMs: START_MS }))
  }

  it('refuses segments that lack records from the WAL until a repair has replayed the WAL', () => {
    const { fs } = losePower(start().fill())
    for (const read of [() => viewTopic(fs, LOG, 't0'), () => viewTopic(fs, LOG, 't0', true), () => backUp(fs)])
      expect(refusal('SEGMENT_CORRUPT', read).message).toContain('only in the write-ahead log')
    expect(findingsOf(fs)).toEqual(['wal', 'wal', 'wal'])
    expect(findingsOf(fs, 'cut')).toEqual([])
    expect(viewTopic(fs, LOG, 't0').partitions[0].readable.offset).toBe(4)
  })

  it('accepts complete segments, and backs them up without the WAL or tickets', () => {
    const { fs, partitions } = start().fill()
    expect(findingsOf(fs)).toEqual([])
    backUp(fs)
    expect(fs.exists(path.join(COPY, WAL_FOLDER))).toBe(false)
    const copy = path.join(COPY, 't0', '0')
    expect(loadTicket(fs, copy)).toBeUndefined()
    expect(valuesOf(fs, copy)).toEqual(partitions[0].values)
  })

  it("updates a backup that was left open for writing, and invalidates the backup's own WAL", () => {
    const fixture = start().fill()
    const { fs, partitions } = fixture
    backUp(fs)
    const drill = new WalFixture(fs, COPY, 0)
    const copy = new WalPartition(fs, path.join(COPY, 't0', '0'), { segmentBytes: 200_000, segmentEntries: 1000 })
    copy.values = [...partitions[0].values]
    copy.open(drill.wal)
    drill.partitions.push(copy)
    drill.fill().abandon()
    for (let round = 0; round < 5; round++) fixture.round()
    backUp(fs)
    expect(valuesOf(fs, copy.directory)).toEqual(partitions[0].values)
  })
})
