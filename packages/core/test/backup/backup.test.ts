import fs from 'node:fs'
import path from 'node:path'
import { describe, expect, test } from 'vitest'
import { type BackupReport, backupLog } from '#core/backup/backup-log.js'
import { CursorTable, encodeCursor } from '#core/cursor/cursor.js'
import { liveCursorCopies, readCursorLog } from '#core/cursor/cursor-store.js'
import { encodeBatch } from '#core/format/batch-encoder.js'
import { ensureLogId, LOG_ID_FILE } from '#core/log/log-id.js'
import { loadRegistry } from '#core/log/producers/producer-registry.js'
import { removeTrimmedRest } from '#core/log/retention/trimmed-rest.js'
import { writeState } from '#core/log/state-file.js'
import { TopicStore } from '#core/log/topics/topic-store.js'
import { viewTopic } from '#core/log/topics/view-topic.js'
import { indexFileName, nextIndexFileName, segmentFileName } from '#core/segment/segment-name.js'
import { NodeFileSystem } from '#core/storage/node-file-system.js'
import { repairPartition } from '#core/verify/repair-partition.js'
import { verifyLog } from '#core/verify/verify-log.js'
import { verifyPartition } from '#core/verify/verify-partition.js'
import { compressAll } from '../support/compressed.js'
import { trimCursorsBefore } from '../support/cursor-trim.js'
import { appendKeyed, compact, readKeyed } from '../support/keyed.js'
import { append, openPartition, readValues, refusal, reopenedValues } from '../support/partition.js'
import { readOver } from '../support/read-over.js'
import { registerProducer } from '../support/register-producer.js'
import { strideOf } from '../support/stride.js'
import { temporaryDirectory } from '../support/temporary.js'
import { dyingFileSystem } from '../support/traced-file-system.js'
import { UnsyncedFileSystem } from '../support/unsynced-file-system.js'

const disk = new UnsyncedFileSystem()
const SMALL = { segmentBytes: 4096 }
const LONG = 'x'.repeat(1500)
/** Tests interrupt a backup at every nth step, or at every nth file system call. These constants are the two values of n. */
const STEPS = strideOf(2)
const CALLS = strideOf(5)

/** Creates a namespace directory with a single-partition topic, and an empty directory for the backup. */
function setUp(name = 't'): { directory: string; target: string; partition: string; copy: string } {
  const root = temporaryDirectory()
  const [directory, target] = ['log', 'copy'].map((place) => path.join(root, place))
  for (const place of [directory, target]) fs.mkdirSync(place)
  ensureLogId(disk, directory, '1'.repeat(32))
  new TopicStore(disk, directory).open(name, {}, { durability: 'os' }, 1)
  const [partition, copy] = [directory, target].map((place) => path.join(place, name, '0'))
  return { directory, target, partition, copy }
}

function backup(directory: string, target: string, steps = Number.POSITIVE_INFINITY): BackupReport | undefined {
  const running = backupLog({ fs: disk, directory, target, verify: true, nowMs: 1 })
  for (let step = 0; step < steps; step++) {
    const next = running.next()
    if (next.done) return next.value
  }
  running.return({} as BackupReport)
  return undefined
}

/** Appends one record per batch and closes the log, so that all of them count as acknowledged. */
function fill(partition: string, values: readonly string[]): void {
  const log = openPartition(partition, SMALL)
  for (const value of values) append(log, value)
  log.close()
}

/** Tears the last batch of a segment, as a power failure may if the batch was not synced. */
function loseEnd(partition: string, base: number): void {
  const file = path.join(partition, segmentFileName(base))
  fs.truncateSync(file, fs.statSync(file).size - 8)
}

const findings = (directory: string) =>
  [...verifyLog({ fs: disk, directory, nowMs: 1 })].flatMap((report) => [
    ...report.findings,
    ...report.partitions.flatMap((partition) => partition.findings),
  ])

const numbered = (from: number, to: number): string[] =>
  Array.from({ length: to - from }, (_, index) => `${from + index} ${LONG}`)

describe('a backup', () => {
  test('never mixes two generations of a segment if compaction runs concurrently', () => {
    for (let step = 1, isOver = false; !isOver; step += STEPS) {
      const { directory, target, partition } = setUp()
      const log = openPartition(partition, { segmentEntries: 4 })
      for (let count = 0; count < 16; count++) appendKeyed(log, [{ key: `k${count % 3}`, value: `${count}` }])
      const running = backupLog({ fs: disk, directory, target, verify: true, nowMs: 1 })
      for (let done = 0; done < step && !isOver; done++) isOver = running.next().done === true
      compact(partition, log)
      while (running.next().done !== true);
      expect(findings(target)).toEqual([])
      expect(backup(directory, target)).toMatchObject({ records: 16 })
      expect(findings(target)).toEqual([])
      log.close()
    }
  })

  test('of a compacted topic never restores a value that was already superseded when the backup started', () => {
    for (let step = 1, isOver = false; !isOver; step += STEPS) {
      const { directory, target, partition, copy } = setUp()
      new TopicStore(disk, directory).open('t', { cleanup: 'compact' }, { durability: 'os' }, 1)
      const log = openPartition(partition, { segmentEntries: 4 })
      const appendTo = (end: number): void => {
        for (let n = log.offsetNext; n < end; n++) appendKeyed(log, [{ key: `k${n % 3}`, value: `${n}` }])
      }
      appendTo(16)
      const running = backupLog({ fs: disk, directory, target, verify: true, nowMs: 1 })
      for (let done = 0; done < step && !isOver; done++) isOver = running.next().done === true
      appendTo(32)
      compact(partition, log)
      while (running.next().done !== true);
      log.close()
      expect(findings(target)).toEqual([])
      const copied = openPartition(copy, { segmentEntries: 4 })
      const records = readKeyed(copy, copied.offsetFirst, copied.offsetNext)
      copied.close()
      const newest = new Map(records.map(({ key, value }) => [key, Number(value)]))
      expect([...newest.keys()].sort()).toEqual(['k0', 'k1', 'k2'])
      expect(Math.min(...newest.values()), `step ${step}`).toBeGreaterThanOrEqual(13)
    }
  })

  test('ends where the log ended when the backup started, even if the last segment is sealed and compressed meanwhile', () => {
    const { directory, target, partition, copy } = setUp()
    const log = openPartition(partition, SMALL)
    for (const value of numbered(0, 3)) append(log, value)
    const running = backupLog({ fs: disk, directory, target, verify: true, nowMs: 1 })
    running.next()
    for (const value of numbered(3, 8)) append(log, value)
    expect(compressAll(partition)).toBe(3)
    while (running.next().done !== true);
    log.close()
    expect(reopenedValues(copy, SMALL)).toEqual(numbered(0, 3))
  })

  test('copies a compacted segment even if a crash left its index under a temporary name', () => {
    const { directory, target, partition } = setUp()
    const log = openPartition(partition, { segmentEntries: 4 })
    for (let count = 0; count < 16; count++) appendKeyed(log, [{ key: `k${count % 3}`, value: `${count}` }])
    const index = path.join(partition, indexFileName(0))
    const former = fs.readFileSync(index)
    compact(partition, log)
    log.close()
    fs.renameSync(index, path.join(partition, nextIndexFileName(0)))
    fs.writeFileSync(index, former)
    expect(backup(directory, target)).toMatchObject({ records: 16 })
    expect(findings(target)).toEqual([])
  })

  test('that dies while copying a new generation of a segment still opens, and the next run completes it', () => {
    for (let calls = 1, isOver = false; !isOver; calls += CALLS) {
      const { directory, target, partition, copy } = setUp()
      const log = openPartition(partition, { segmentEntries: 4 })
      for (let count = 0; count < 16; count++) appendKeyed(log, [{ key: `k${count % 3}`, value: `${count}` }])
      backup(directory, target)
      compact(partition, log)
      log.close()
      const { fs: dying, hasDied } = dyingFileSystem(calls)
      try {
        const running = backupLog({ fs: dying, directory, target, verify: true, nowMs: 1 })
        while (running.next().done !== true);
      } catch (error) {
        expect(error).toMatchObject({ code: 'EIO' })
      }
      isOver = !hasDied()
      openPartition(copy, { segmentEntries: 4 }).abandon()
      expect(backup(directory, target)).toMatchObject({ records: 16 })
      expect(findings(target)).toEqual([])
    }
  })

  test('can be opened as a log with the same records, and the next run copies only new data', () => {
    const { directory, target, partition, copy } = setUp()
    fill(partition, numbered(0, 10))
    expect(backup(directory, target)).toMatchObject({ topics: 1, partitions: 1, records: 10, kept: 0 })
    expect(findings(target)).toEqual([])
    expect(backup(directory, target)).toMatchObject({ copied: 0, bytes: 0 })
    fill(partition, numbered(10, 14))
    const next = backup(directory, target)!
    expect(next.kept).toBeGreaterThan(2)
    expect(next.copied).toBeLessThan(4)
    expect(findings(target)).toEqual([])
    expect(reopenedValues(copy, SMALL)).toEqual(numbered(0, 14))
  })

  test('that is stopped at any step leaves a log that opens, and the next run resumes it', () => {
    const { directory, target, partition, copy } = setUp()
    fill(partition, numbered(0, 5))
    expect(backup(directory, target)).toBeDefined()
    fill(partition, numbered(5, 12))
    for (let steps = 1; ; steps++) {
      const place = `${target}-${steps}`
      fs.cpSync(target, place, { recursive: true })
      const isDone = backup(directory, place, steps) !== undefined
      const image = `${place}-image`
      fs.cpSync(place, image, { recursive: true })
      const values = reopenedValues(path.join(image, 't/0'), SMALL)
      expect(values.length).toBeGreaterThanOrEqual(5)
      expect(values).toEqual(numbered(0, values.length))
      backup(directory, place)
      expect(reopenedValues(path.join(place, 't/0'), SMALL)).toEqual(numbered(0, 12))
      if (isDone) break
    }
    expect(fs.existsSync(copy)).toBe(true)
  })

  test('drops the records that the log has trimmed, even if the backup and the log no longer overlap', () => {
    const { directory, target, partition, copy } = setUp()
    fill(partition, numbered(0, 6))
    backup(directory, target)
    fill(partition, numbered(6, 12))
    writeState(disk, partition, { offsetFirst: 4 })
    openPartition(partition, SMALL).close()
    backup(directory, target)
    const log = openPartition(copy, SMALL)
    expect(log.offsetFirst).toBe(4)
    expect(readValues(copy, log)).toEqual(numbered(4, 12))
    log.close()
    fill(partition, numbered(12, 24))
    writeState(disk, partition, { offsetFirst: 20 })
    openPartition(partition, SMALL).close()
    for (let steps = 1; ; steps++) {
      const place = `${target}-${steps}`
      fs.cpSync(target, place, { recursive: true })
      const isDone = backup(directory, place, steps) !== undefined
      expect(findings(place)).toEqual([])
      const log = openPartition(path.join(place, 't/0'), SMALL)
      expect(readValues(path.join(place, 't/0'), log)).toEqual(numbered(log.offsetFirst, log.offsetNext))
      log.close()
      if (isDone) {
        expect([log.offsetFirst, log.offsetNext]).toEqual([20, 24])
        break
      }
    }
  })

  test('restores a registered producer with its last sequence number', () => {
    const { directory, target, partition, copy } = setUp()
    fill(partition, ['a', 'b'])
    const { producer } = registerProducer(disk, path.join(directory, 't'), 'orders', [2])
    const log = openPartition(partition, { ...SMALL, producersSince: 2 })
    const records = [{ value: new TextEncoder().encode('c') }]
    const origin = { producerId: producer.id, producerEpoch: producer.epoch, sequenceFirst: 0, timestampMs: 1 }
    log.appendBatch(encodeBatch(records, origin).region, 0)
    log.close()
    backup(directory, target)
    const registry = loadRegistry(disk, path.join(target, 't'))!
    expect(registry.since).toEqual([2])
    const restored = openPartition(copy, { ...SMALL, producersSince: registry.since[0] ?? undefined })
    expect(restored.producers.lastSequence(producer.id)).toBe(0)
    restored.close()
  })

  test('can be opened after the log lost its segment files in a power failure and started a new segment', () => {
    const { directory, target, partition, copy } = setUp()
    fill(partition, ['a', 'b'])
    registerProducer(disk, path.join(directory, 't'), 'orders', [0])
    writeState(disk, partition, { offsetFirst: 2 })
    for (const name of fs.readdirSync(partition).filter((file) => file.endsWith('.log')))
      fs.rmSync(path.join(partition, name))
    const log = openPartition(partition, { ...SMALL, producersSince: 0 })
    append(log, 'c')
    log.close()
    backup(directory, target)
    const since = loadRegistry(disk, path.join(target, 't'))!.since[0] ?? undefined
    expect(reopenedValues(copy, { ...SMALL, producersSince: since })).toEqual(['c'])
  })

  test('refuses a target that holds different records', () => {
    const { directory, target, partition, copy } = setUp()
    fill(partition, ['a'])
    fs.mkdirSync(copy, { recursive: true })
    fill(copy, ['z'])
    expect(refusal('INVALID_ARGUMENT', () => backup(directory, target)).field).toBe('target')
    expect(reopenedValues(copy, SMALL)).toEqual(['z'])
  })

  test('replaces a tail that the log has lost, even if the new tail has the same length', () => {
    const { directory, target, partition, copy } = setUp()
    fill(partition, ['a', 'b'])
    backup(directory, target)
    loseEnd(partition, 0)
    fill(partition, ['c'])
    backup(directory, target)
    expect(reopenedValues(copy, SMALL)).toEqual(['a', 'c'])
  })

  test('refuses a log that lost segments and then diverged, and leaves the target unchanged', () => {
    const { directory, target, partition, copy } = setUp()
    fill(partition, numbered(0, 8))
    backup(directory, target)
    for (const base of [4, 6]) fs.rmSync(path.join(partition, segmentFileName(base)))
    for (const base of [2, 4]) fs.rmSync(path.join(partition, indexFileName(base)))
    loseEnd(partition, 2)
    // A new segment with offsets 3 to 9, which overlaps other segments in the backup.
    fill(partition, ['x'.repeat(3000), ...'yyyyyy'])
    expect(fs.existsSync(path.join(partition, segmentFileName(3)))).toBe(true)
    expect(refusal('INVALID_ARGUMENT', () => backup(directory, target)).field).toBe('target')
    expect(reopenedValues(copy, SMALL)).toEqual(numbered(0, 8))
  })

  test('copies a sealed segment that was reopened for writes', () => {
    const { directory, target, partition, copy } = setUp()
    const log = openPartition(partition, SMALL)
    for (const value of ['a', 'b']) append(log, value)
    log.roll()
    log.close()
    backup(directory, target)
    // Remove a damaged index manually, as the error message advises.
    for (const name of [indexFileName(0), segmentFileName(2)]) fs.rmSync(path.join(partition, name))
    fill(partition, ['c'])
    backup(directory, target)
    expect(findings(target)).toEqual([])
    expect(reopenedValues(copy, SMALL)).toEqual(['a', 'b', 'c'])
  })

  test.each(['complete', 'incomplete'])('that is %s moves a topic aside whose name is reused', (kind) => {
    const { directory, target, partition, copy } = setUp()
    fill(partition, ['old', 'older'])
    backup(directory, target)
    if (kind === 'incomplete') fs.writeFileSync(path.join(target, '.incomplete'), '')
    const store = new TopicStore(disk, directory)
    store.delete('t', 2)
    store.open('t', {}, { durability: 'os' }, 3)
    fill(partition, ['new'])
    backup(directory, target)
    backup(directory, target)
    expect(reopenedValues(copy, SMALL)).toEqual(['new'])
    expect(fs.readdirSync(target).sort()).toEqual(['.replaced-t.1', LOG_ID_FILE, 't'])
    fs.renameSync(path.join(target, '.replaced-t.1'), path.join(target, 'earlier'))
    expect(new TopicStore(disk, target).get('earlier').createdMs).toBe(1)
    expect(reopenedValues(path.join(target, 'earlier', '0'), SMALL)).toEqual(['old', 'older'])
  })

  test.each([{ bufferBytes: 4 * 1024 * 1024 }, {}])(
    'finishes while trims keep emptying a topic with %o',
    (settings) => {
      const { directory, target } = setUp('a')
      const store = new TopicStore(disk, directory)
      store.open('t', settings, { durability: 'os' }, 1)
      const [other, partition] = ['a', 't'].map((name) => store.partitionDirectory(name, 0))
      let offset = 0
      /** Replaces the partition's only record, as a buffer does that is read at once. */
      const replaceRecord = (): void => {
        if (offset > 0) {
          writeState(disk, partition, { offsetFirst: offset })
          const end = { baseOffset: offset, position: 0, offset }
          // Only a real sync shows that the file has no other name, and so may be emptied.
          expect(removeTrimmedRest(new NodeFileSystem(), partition, end, undefined, 0)).toBe(offset)
        }
        fill(partition, [String(offset++)])
        // Each round then has something to copy before it reaches the trimmed topic.
        fill(other, ['more'])
      }
      replaceRecord()
      for (const _ of backupLog({ fs: disk, directory, target, verify: true, nowMs: 1 })) replaceRecord()
      expect(findings(target)).toEqual([])
      const { readable } = viewTopic(disk, target, 't', false).partitions[0]
      expect(readable.offset - readable.offsetFirst).toBe(1)
      expect(reopenedValues(path.join(target, 'a', '0'), SMALL)).toHaveLength(readable.offset)
    },
  )

  test('never overwrites the backup of another log, even one that was in the same directory', () => {
    for (const id of [undefined, '2'.repeat(32)]) {
      const { directory, target, partition, copy } = setUp()
      fill(partition, ['good', 'old'])
      backup(directory, target)
      fs.rmSync(directory, { recursive: true })
      fs.mkdirSync(directory)
      if (id !== undefined) ensureLogId(disk, directory, id)
      new TopicStore(disk, directory).open('t', {}, { durability: 'os' }, 5)
      fill(partition, ['new'])
      new TopicStore(disk, directory).open('__cursors', {}, { durability: 'disk' }, 5)
      const before = fs.readdirSync(target)
      expect(refusal('INVALID_ARGUMENT', () => backup(directory, target)).field).toBe('target')
      expect(fs.readdirSync(target)).toEqual(before)
      expect(reopenedValues(copy)).toEqual(['good', 'old'])
    }
  })

  test('contains the cursors of all groups, even if the cursor log is rewritten and trimmed during the run', () => {
    const { directory, target, partition } = setUp()
    fill(partition, numbered(0, 20))
    new TopicStore(disk, directory).open('__cursors', { segmentBytes: 4096 }, { durability: 'disk' }, 1)
    const cursors = path.join(directory, '__cursors/0')
    const log = openPartition(cursors, SMALL)
    const commit = (group: string, offset: number, version?: number): void => {
      const cursor = { group, topic: 't', createdMs: 1, partition: 0, offset, generation: 1 }
      const origin = { producerId: 0, producerEpoch: 0, sequenceFirst: 0, timestampMs: 0 }
      log.appendBatch(encodeBatch([{ value: encodeCursor(cursor, version) }], origin).region, 0)
      log.sync()
      log.acknowledgedOffset = log.offsetNext
    }
    commit('idle', 5)
    for (let offset = 0; offset < 60; offset++) commit('busy', offset % 20)
    backup(directory, target)
    const running = backupLog({ fs: disk, directory, target, verify: true, nowMs: 2 })
    running.next()
    for (let offset = 0; offset < 60; offset++) commit('busy', offset % 20)
    const before = log.offsetNext
    commit('idle', 5, 0)
    commit('busy', 19, before - 1)
    expect(trimCursorsBefore(disk, cursors, before)).toBeGreaterThan(0)
    while (!running.next().done);
    const table = new CursorTable()
    const copy = path.join(target, '__cursors/0')
    const { offset: end } = viewTopic(disk, target, '__cursors').partitions[0].readable
    readCursorLog(disk, copy, { from: undefined, end }, table)
    expect(
      liveCursorCopies(table)
        .map(({ group, offset }) => `${group} ${offset}`)
        .sort(),
    ).toEqual(['busy 19', 'idle 5'])
    expect(fs.readdirSync(target).sort()).toEqual(['__cursors', LOG_ID_FILE, 't'])
    log.close()
  })

  test('keeps its copies of records that a repair later skipped in the log, and copies the newer records', () => {
    for (const byte of [10, 300]) {
      const { directory, target, partition, copy } = setUp()
      fill(partition, numbered(0, 8))
      backup(directory, target)
      const file = path.join(partition, segmentFileName(2))
      const bytes = fs.readFileSync(file)
      bytes[byte] ^= 1
      fs.writeFileSync(file, bytes)
      const place = { topic: 't', partition: 0, directory: partition }
      repairPartition(disk, place, verifyPartition(disk, place), 'skip', 1)
      expect(readOver(partition, { offsetFirst: 0, offsetNext: 8 }).values.size).toBe(byte === 10 ? 8 : 7)
      fill(partition, ['new'])
      backup(directory, target)
      expect(reopenedValues(copy, SMALL)).toEqual([...numbered(0, 8), 'new'])
      // A backup into an empty target copies the surviving records.
      const other = `${target}2`
      fs.mkdirSync(other)
      expect(backup(directory, other)).toMatchObject({ partitions: 1 })
    }
  })

  test('moves records that the log has since lost into a .damaged file', () => {
    const { directory, target, partition, copy } = setUp()
    fill(partition, ['a', 'b'])
    backup(directory, target)
    loseEnd(partition, 0)
    backup(directory, target)
    expect(reopenedValues(copy, SMALL)).toEqual(['a'])
    const [preserved] = fs.readdirSync(copy).filter((name) => name.includes('.damaged-'))
    fs.rmSync(path.join(copy, indexFileName(0)), { force: true })
    fs.renameSync(path.join(copy, preserved), path.join(copy, segmentFileName(0)))
    expect(reopenedValues(copy, SMALL)).toEqual(['a', 'b'])
  })

  test('writes nothing for any topic if one topic is refused', () => {
    const { directory, target, partition, copy } = setUp()
    const other = path.join(directory, 'a', '0')
    new TopicStore(disk, directory).open('a', {}, { durability: 'os' }, 1)
    fill(other, ['old'])
    fill(partition, ['a'])
    backup(directory, target)
    fs.rmSync(path.join(copy, segmentFileName(0)))
    fill(copy, ['z'])
    fill(other, ['new'])
    const before = fs.readdirSync(target)
    refusal('INVALID_ARGUMENT', () => backup(directory, target))
    expect(fs.readdirSync(target)).toEqual(before)
    expect(reopenedValues(path.join(target, 'a', '0'), SMALL)).toEqual(['old'])
  })

  test('removes the staged files that an interrupted run left for a recreated topic', () => {
    const { directory, target, partition } = setUp()
    fill(partition, ['old'])
    backup(directory, target)
    const store = new TopicStore(disk, directory)
    store.delete('t', 2)
    store.open('t', {}, { durability: 'os' }, 3)
    fill(partition, ['new'])
    backup(directory, target, 1)
    expect(fs.readdirSync(target)).toContain('.next')
    expect(reopenedValues(path.join(target, 't', '0'), SMALL)).toEqual(['old'])
    backup(directory, target)
    expect(fs.readdirSync(target).sort()).toEqual(['.replaced-t.1', LOG_ID_FILE, 't'])
  })

  test('refuses to copy a corrupt segment', () => {
    const { directory, target, partition, copy } = setUp()
    fill(partition, ['a'])
    backup(directory, target)
    fill(partition, numbered(1, 10))
    const file = path.join(partition, fs.readdirSync(partition).find((name) => name.endsWith('.log'))!)
    const bytes = fs.readFileSync(file)
    bytes[300] ^= 1
    fs.writeFileSync(file, bytes)
    refusal('SEGMENT_CORRUPT', () => backup(directory, target))
    expect(findings(target)).toEqual([])
    expect(reopenedValues(copy)).toEqual(['a'])
  })
})
