import os from 'node:os'
import { describe, expect, test } from 'vitest'
import { backupLog } from '#core/backup/backup-log.js'
import type { PartitionLog } from '#core/log/partition-log.js'
import { TopicStore } from '#core/log/topics/topic-store.js'
import { viewTopic } from '#core/log/topics/view-topic.js'
import { WatermarkPlaces } from '#core/log/watermarks/watermark-places.js'
import { WatermarkSlot, WatermarkWriter } from '#core/log/watermarks/watermark-writer.js'
import { forgetWatermark, loadWatermarks, openWatermarks, watermarkEntries } from '#core/log/watermarks/watermarks.js'
import { mayHoldUnseen } from '#core/storage/lock-holder.js'
import { publishFile } from '#core/storage/publish-file.js'
import { append, appendSynced, openPartition } from '../support/partition.js'
import { randomOf } from '../support/random.js'
import { SimulatedDisk } from '../support/simulated-disk.js'

const [LOG, COPY] = ['/disk/log', '/disk/copy']
const SEEDS = Array.from({ length: 20 }, (_, seed) => seed + 1)

/** A writer of the topics `debits` and `credits`. Each has one record, whose watermark has reached the disk. */
class Writer {
  readonly disk = new SimulatedDisk()
  readonly #topics = new Map<string, { log: PartitionLog; slot: WatermarkSlot }>()
  readonly #watermarks = new WatermarkWriter(this.disk, `${LOG}/watermarks`, new Uint8Array())

  constructor() {
    const { disk } = this
    for (const directory of [LOG, COPY]) disk.makeDirectory(directory)
    const places = new WatermarkPlaces(LOG, 1, openWatermarks(disk, LOG, { opening: 1, pid: 1, openedMs: 0 }))
    for (const name of ['debits', 'credits']) {
      const { createdMs } = new TopicStore(disk, LOG).open(name, {}, { durability: 'disk' }, 1)
      const log = openPartition(`${LOG}/${name}/0`, { fs: disk, segmentEntries: 3 })
      this.#topics.set(name, { log, slot: new WatermarkSlot(places.take(name, createdMs, 0)) })
      this.acknowledge(name)
    }
    this.#watermarks.sync()
  }

  /** Makes the log the folder of a cluster's first node. */
  join(places: object): void {
    publishFile(this.disk, LOG, 'node.json', Buffer.from(JSON.stringify({ node: 1, places })))
  }

  /** Syncs a record without moving the watermark, as a replica does while it waits for the others. */
  sync(name: string): void {
    appendSynced(this.#topics.get(name)!.log, 'uncommitted')
  }

  write(name: string): void {
    append(this.#topics.get(name)!.log, 'unsynced')
  }

  acknowledge(name: string): void {
    const { log, slot } = this.#topics.get(name)!
    appendSynced(log, 'synced')
    const { offsetNext: offset, openBaseOffset: baseOffset, positionWritten: position, leaseEpoch } = log
    this.#watermarks.set(slot, { offset, baseOffset, position, leaseEpoch, offsetFirst: 0, opening: 1, isSynced: true })
    this.#watermarks.flush()
  }
}

const endOf = (disk: SimulatedDisk, name: string, directory = LOG): number =>
  viewTopic(disk, directory, name).partitions[0].readable.offset

function backUp(fs: SimulatedDisk): void {
  Array.from(backupLog({ fs, directory: LOG, target: COPY, verify: true, nowMs: 1 }))
}

describe('without a writer', () => {
  test('readers and backups have every acknowledged record after a power failure', () => {
    for (const seed of SEEDS) {
      const writer = new Writer()
      for (const name of ['debits', 'credits', 'debits']) writer.acknowledge(name)
      const { disk } = writer
      disk.losePower(randomOf(seed))
      backUp(disk)
      for (const directory of [LOG, COPY])
        expect([endOf(disk, 'debits', directory), endOf(disk, 'credits', directory)]).toEqual([3, 2])
    }
  })

  test('a power failure takes back no record that a reader was shown after a kill', () => {
    for (const seed of SEEDS) {
      const writer = new Writer()
      // The last record begins a new segment.
      for (let count = 0; count < 3; count++) writer.write('debits')
      const { disk } = writer
      disk.restart()
      expect(endOf(disk, 'debits')).toBe(4)
      disk.losePower(randomOf(seed))
      expect(openPartition(`${LOG}/debits/0`, { fs: disk }).offsetNext).toBe(4)
    }
  })

  test('a reader fails if it cannot sync the records above the watermark', () => {
    const writer = new Writer()
    writer.write('debits')
    writer.disk.coming.set('sync error', 0)
    expect(() => endOf(writer.disk, 'debits')).toThrow('EIO')
  })

  test.each([
    { peers: { 1: {} }, shown: 2 },
    { peers: { 1: {}, 2: {} }, shown: 1 },
  ])("a node's records above its watermark are backed up, and read only if it has no peers: $shown", (node) => {
    const writer = new Writer()
    const { disk } = writer
    writer.join(node.peers)
    writer.write('debits')
    backUp(disk)
    expect([endOf(disk, 'debits'), endOf(disk, 'debits', COPY)]).toEqual([node.shown, 2])
  })

  test.each([
    { peers: { 1: {} }, shown: 6 },
    { peers: { 1: {}, 2: {} }, shown: 1 },
  ])("a node's stamps do not show that its peers have a record: $shown", (node) => {
    const writer = new Writer()
    const { disk } = writer
    writer.join(node.peers)
    // The third begins a new segment, whose header has a stamp too.
    for (let count = 0; count < 5; count++) writer.sync('debits')
    backUp(disk)
    expect([endOf(disk, 'debits'), endOf(disk, 'debits', COPY)]).toEqual([node.shown, 6])
  })

  test.each([
    { peers: { 1: {} }, shown: 6 },
    { peers: { 1: {}, 2: {} }, shown: 0 },
  ])('a node that has lost its watermark shows records only if it has no peers: $shown', (node) => {
    const writer = new Writer()
    const { disk } = writer
    writer.join(node.peers)
    for (let count = 0; count < 5; count++) writer.sync('debits')
    for (const entry of watermarkEntries(loadWatermarks(disk, LOG)!).values()) forgetWatermark(disk, LOG, entry)
    backUp(disk)
    expect([endOf(disk, 'debits'), endOf(disk, 'debits', COPY)]).toEqual([node.shown, 6])
  })
})

describe('a writer that holds the lock unseen', () => {
  test('is recognized if its watermark moves during the scan, and its unacknowledged records are left out', () => {
    const writer = new Writer()
    const { disk } = writer
    const list = disk.list.bind(disk)
    disk.list = (directory) => {
      disk.list = list
      writer.acknowledge('debits')
      writer.write('debits')
      return list(directory)
    }
    expect(endOf(disk, 'debits')).toBe(2)
  })

  test('is suspected, except on Linux, if its process exists and the machine has not restarted', () => {
    expect(mayHoldUnseen(process.pid, Date.now(), 'darwin')).toBe(true)
    expect(mayHoldUnseen(process.pid, Date.now(), 'linux')).toBe(false)
    expect(mayHoldUnseen(process.pid, Date.now() - 2000 * os.uptime(), 'darwin')).toBe(false)
    expect(mayHoldUnseen(2 ** 30, Date.now(), 'darwin')).toBe(false)
  })
})
