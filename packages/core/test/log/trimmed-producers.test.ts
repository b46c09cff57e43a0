import fs from 'node:fs'
import path from 'node:path'
import { describe, expect, test } from 'vitest'
import { backupLog } from '#core/backup/backup-log.js'
import { encodeBatch } from '#core/format/batch-encoder.js'
import { NAMED_PRODUCER_ID_MIN, SEGMENT_HEADER_BYTES } from '#core/format/layout.js'
import type { KnownGood } from '#core/log/known-good.js'
import type { PartitionLog, PartitionLogOptions } from '#core/log/partition-log.js'
import { removeTrimmed } from '#core/log/retention/trim.js'
import { writeState } from '#core/log/state-file.js'
import { TopicStore } from '#core/log/topics/topic-store.js'
import { truncatePartition } from '#core/log/truncate-partition.js'
import { indexFileName, producersFileName, segmentBases, segmentFileName } from '#core/segment/segment-name.js'
import { NodeFileSystem } from '#core/storage/node-file-system.js'
import { DamagedFile } from '../support/damage.js'
import { append, openPartition, START_MS } from '../support/partition.js'
import { registerProducer } from '../support/register-producer.js'
import { temporaryDirectory } from '../support/temporary.js'

const A = NAMED_PRODUCER_ID_MIN + 1
const disk = new NodeFileSystem()

const open = (directory: string, more: Partial<PartitionLogOptions> = {}): PartitionLog =>
  openPartition(directory, { segmentEntries: 4, producersSince: 0, ...more })

function send(log: PartitionLog): void {
  const origin = { producerId: A, producerEpoch: 1, sequenceFirst: log.producers.lastSequence(A) + 1 }
  log.appendBatch(encodeBatch([{ value: new Uint8Array(9) }], { ...origin, timestampMs: START_MS }).region, 0)
}

/** Writes 9 records, the first 6 from a named producer, and trims the first segment of 4. */
function trimmed(): { directory: string; places: KnownGood[] } {
  const directory = path.join(temporaryDirectory(), '0')
  registerProducer(disk, path.dirname(directory), 'a', [0])
  const log = open(directory)
  const places: KnownGood[] = []
  for (let record = 0; record < 9; record++) {
    if (record < 6) send(log)
    else append(log, 'of nobody')
    places.push({ baseOffset: log.openBaseOffset, position: log.positionWritten, offset: log.offsetNext })
  }
  writeState(disk, directory, { offsetFirst: 4 })
  expect(removeTrimmed(disk, directory, log.openBaseOffset)).toBe(1)
  expect(segmentBases(fs.readdirSync(directory))).toEqual([4, 8])
  log.close()
  return { directory, places }
}

/** Returns the producer's last sequence after a strict open, and checks that it survives an append and a reopen. */
function lastOf(directory: string): number {
  const log = open(directory)
  const last = log.producers.lastSequence(A)
  append(log, 'later')
  log.close()
  const again = open(directory)
  expect(again.producers.lastSequence(A)).toBe(last)
  again.close()
  return last
}

describe("a named producer's last sequence survives a trim", () => {
  test('followed by a truncation at any remaining batch', () => {
    for (let offset = 5; offset < 9; offset++) {
      const { directory, places } = trimmed()
      truncatePartition(disk, directory, places[offset - 1], START_MS)
      expect(lastOf(directory), `cut at ${offset}`).toBe(Math.min(offset, 6) - 1)
    }
  })

  test('followed by a truncation of all remaining batches', () => {
    const { directory } = trimmed()
    truncatePartition(disk, directory, { baseOffset: 4, position: SEGMENT_HEADER_BYTES, offset: 4 }, START_MS)
    expect(lastOf(directory)).toBe(3)
  })

  test("followed by a power failure before the last full segment's index is written", () => {
    for (const isOfOlderVersion of [false, true]) {
      const { directory } = trimmed()
      fs.rmSync(path.join(directory, segmentFileName(8)))
      fs.rmSync(path.join(directory, indexFileName(4)))
      // Older versions removed the producers file with its trimmed segment, leaving only that of the last segment.
      if (isOfOlderVersion) fs.rmSync(path.join(directory, producersFileName(0)))
      expect(lastOf(directory)).toBe(5)
    }
  })

  test('followed by corruption of the last producers file', () => {
    const { directory } = trimmed()
    new DamagedFile(path.join(directory, producersFileName(4))).flipByte(30)
    expect(lastOf(directory)).toBe(5)
  })

  test('in a backup that is cut back to its first offset', () => {
    const [directory, target] = [temporaryDirectory(), temporaryDirectory()]
    const store = new TopicStore(disk, directory)
    store.open('t', {}, { durability: 'os' }, 1)
    registerProducer(disk, path.join(directory, 't'), 'a', [0])
    const partition = store.partitionDirectory('t', 0)
    const log = open(partition)
    for (let record = 0; record < 9; record++) send(log)
    writeState(disk, partition, { offsetFirst: 4 })
    expect(removeTrimmed(disk, partition, log.openBaseOffset)).toBe(1)
    log.close()
    for (const _ of backupLog({ fs: disk, directory, target, verify: false, nowMs: 1 }));
    const copy = path.join(target, 't', '0')
    truncatePartition(disk, copy, { baseOffset: 4, position: SEGMENT_HEADER_BYTES, offset: 4 }, START_MS)
    expect(lastOf(copy)).toBe(3)
  })

  test('that happens at any step of a backup', () => {
    for (let step = 0, isOver = false; !isOver; step++) {
      const root = temporaryDirectory()
      const [directory, target] = ['log', 'copy'].map((place) => path.join(root, place))
      disk.makeDirectory(target)
      const store = new TopicStore(disk, directory)
      store.open('t', {}, { durability: 'os' }, 1)
      registerProducer(disk, path.join(directory, 't'), 'a', [0])
      const partition = store.partitionDirectory('t', 0)
      const log = open(partition)
      for (let record = 0; record < 6; record++) send(log)
      const running = backupLog({ fs: disk, directory, target, verify: false, nowMs: 1 })
      for (let done = 0; done < step && !isOver; done++) isOver = running.next().done === true
      for (let record = 6; record < 9; record++) send(log)
      writeState(disk, partition, { offsetFirst: 4 })
      expect(removeTrimmed(disk, partition, log.openBaseOffset)).toBe(1)
      while (running.next().done !== true);
      log.close()
      // A backup that starts after the trim also contains the last three records.
      expect([5, 8], `step ${step}`).toContain(lastOf(path.join(target, 't', '0')))
    }
  })
})
