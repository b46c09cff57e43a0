import { encodeBatch, INDEX_PART_INTERVAL_BYTES } from '@walrus-log/core'
import { describe, expect, it, onTestFinished } from 'vitest'
import { PIECE_BYTES, ReplicaLog } from '#cluster/replication/storage/replica-log.js'
import { CountingFileSystem } from '../../../core/test/support/counting-file-system.js'
import { randomOf } from '../../../core/test/support/random.js'
import { SimulatedDisk } from '../../../core/test/support/simulated-disk.js'
import { temporaryDirectory } from '../support/temporary.js'

const SMALL_BYTES = 64 * 1024
const BATCHES = 500

/** A copy whose open segment has so many batches of two records. */
function openCopy(): { log: ReplicaLog; files: CountingFileSystem } {
  const files = new CountingFileSystem()
  const directory = temporaryDirectory()
  const log = new ReplicaLog({ fs: files, directory, partition: 0, segmentBytes: 2 ** 28, now: () => 1 })
  log.open()
  onTestFinished(() => log.close())
  append(log, BATCHES, 30_000)
  return { log, files }
}

function append(log: ReplicaLog, batches: number, valueBytes: number): void {
  const value = new Uint8Array(valueBytes)
  const origin = { producerId: 7, producerEpoch: 1, sequenceFirst: 0, timestampMs: 1 }
  for (let written = 0; written < batches; written++) {
    const { region, length } = encodeBatch([{ value }, { value: null }], origin)
    log.append(region, length, 1)
  }
}

/** Reads on from there to the end; returns where the pieces began. */
function readOn(log: ReplicaLog, from: number, bytesMax: number): number[] {
  const firsts: number[] = []
  for (let offset = from; offset < log.next; ) {
    const { first, next } = log.read(offset, log.next, bytesMax)!
    firsts.push(first)
    offset = next
  }
  return firsts
}

describe('a copy', () => {
  it('goes on where it stopped, also for who takes less than a piece at a time', () => {
    const { log, files } = openCopy()
    const bytesBefore = files.bytesRead
    const firsts = readOn(log, 0, SMALL_BYTES)
    expect(firsts).toEqual(Array.from({ length: BATCHES / 2 }, (_none, piece) => piece * 4))
    expect(files.bytesRead - bytesBefore).toBeLessThanOrEqual((firsts.length + 1) * PIECE_BYTES)
  })

  it('finds any offset of the segment that takes writes near it', () => {
    const { log, files } = openCopy()
    for (let offset = 1; offset < log.next; offset += 99) {
      const bytesBefore = files.bytesRead
      expect(log.read(offset, log.next, SMALL_BYTES)!.first).toBe(offset - (offset % 2))
      expect(files.bytesRead - bytesBefore).toBeLessThan(INDEX_PART_INTERVAL_BYTES + 2 * PIECE_BYTES)
    }
  })

  it('knows no place any more of what it has cut', () => {
    const { log } = openCopy()
    readOn(log, 0, SMALL_BYTES)
    log.cut(400)
    append(log, BATCHES, 50_000)
    expect(readOn(log, 0, SMALL_BYTES).slice(100, 103)).toEqual([400, 402, 404])
    for (let offset = 0; offset < log.next; offset += 50) expect(log.read(offset)!.first).toBe(offset)
  })
})

it('a copy is closed without an error where its disk fails, because other copies share its thread', () => {
  const disk = new SimulatedDisk()
  const log = new ReplicaLog({ fs: disk, directory: '/trips', partition: 0, segmentBytes: SMALL_BYTES, now: () => 1 })
  log.open()
  append(log, 1, 10)
  disk.rates.set('metadata error', 2)
  log.close()
  expect(disk.counts.get('metadata error')).toBe(1)
})

it('a copy whose directory is gone knows that it had records, also after a loss of power', async () => {
  for (let seed = 1; seed <= 10; seed++) {
    const disk = new SimulatedDisk()
    const place = { directory: '/node/trips', markFile: '/node/.synced/trips.0' }
    const copy = () => new ReplicaLog({ fs: disk, ...place, partition: 0, segmentBytes: SMALL_BYTES, now: () => 1 })
    const log = copy()
    log.open()
    append(log, 1, 10)
    await new Promise((resolve) => log.sync(resolve))
    disk.restart()
    disk.removeTree(place.directory)
    disk.syncDirectory('/node')
    disk.losePower(randomOf(seed))
    expect(() => copy().open(), `seed ${seed}`).toThrow('SEGMENT_CORRUPT')
  }
})
