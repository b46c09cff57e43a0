import { encodeBatch, INDEX_PART_INTERVAL_BYTES } from '@walrus-log/core'
import { describe, expect, it, onTestFinished } from 'vitest'
import { acceptsFrom } from '#cluster/replication/fencing.js'
import type { Lease } from '#cluster/replication/lease.js'
import type { Replicate } from '#cluster/replication/messages.js'
import { PIECE_BYTES, ReplicaLog } from '#cluster/replication/storage/replica-log.js'
import { CountingFileSystem } from '../../../core/test/support/counting-file-system.js'
import { randomOf } from '../../../core/test/support/random.js'
import { SimulatedDisk } from '../../../core/test/support/simulated-disk.js'
import { temporaryDirectory } from '../support/temporary.js'

const SMALL_BYTES = 64 * 1024
const BATCHES = 500

/** A replica log whose open segment has `BATCHES` batches of two records. */
function openLog(): { log: ReplicaLog; files: CountingFileSystem } {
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

/** Reads from `from` to the end. Returns the first offset of each read. */
function readToEnd(log: ReplicaLog, from: number, bytesMax: number): number[] {
  const firsts: number[] = []
  for (let offset = from; offset < log.next;) {
    const { first, next } = log.read(offset, log.next, bytesMax)!
    firsts.push(first)
    offset = next
  }
  return firsts
}

describe('a replica log', () => {
  it('continues each read where the last one stopped, even if the reads are small', () => {
    const { log, files } = openLog()
    const bytesBefore = files.bytesRead
    const firsts = readToEnd(log, 0, SMALL_BYTES)
    expect(firsts).toEqual(Array.from({ length: BATCHES / 2 }, (_none, piece) => piece * 4))
    expect(files.bytesRead - bytesBefore).toBeLessThanOrEqual((firsts.length + 1) * PIECE_BYTES)
  })

  it('finds any offset in the open segment by scanning only a short range', () => {
    const { log, files } = openLog()
    for (let offset = 1; offset < log.next; offset += 99) {
      const bytesBefore = files.bytesRead
      expect(log.read(offset, log.next, SMALL_BYTES)!.first).toBe(offset - (offset % 2))
      expect(files.bytesRead - bytesBefore).toBeLessThan(INDEX_PART_INTERVAL_BYTES + 2 * PIECE_BYTES)
    }
  })

  it('forgets the positions of truncated records', () => {
    const { log } = openLog()
    readToEnd(log, 0, SMALL_BYTES)
    log.cut(400)
    append(log, BATCHES, 50_000)
    expect(readToEnd(log, 0, SMALL_BYTES).slice(100, 103)).toEqual([400, 402, 404])
    for (let offset = 0; offset < log.next; offset += 50) expect(log.read(offset)!.first).toBe(offset)
  })
})

it('a replica whose records are all removed refuses an earlier leader after a restart, while its metadata is still old', () => {
  const disk = new SimulatedDisk()
  const options = { fs: disk, directory: '/trips', partition: 0, segmentBytes: SMALL_BYTES, restBytes: 0, now: () => 1 }
  const log = new ReplicaLog(options)
  log.open()
  const origin = { producerId: 7, producerEpoch: 1, sequenceFirst: 0, timestampMs: 1 }
  const { region, length } = encodeBatch([{ value: null }, { value: null }], origin)
  log.append(region, length, 5)
  log.sync(() => {})
  log.forget(log.next)
  log.removeTrimmedRest()
  disk.losePower(randomOf(1))
  const again = new ReplicaLog(options)
  again.open()
  const accepts = (number: number): boolean =>
    acceptsFrom(1, { epoch: number, lease: number } as Replicate, { number, holder: 1 } as Lease, again)
  expect([again.next, accepts(4), accepts(5)]).toEqual([2, false, true])
})

it('new segment limits apply to the next batch, and also after the files are reopened', () => {
  const disk = new SimulatedDisk()
  const log = new ReplicaLog({ fs: disk, directory: '/trips', partition: 0, segmentBytes: SMALL_BYTES, now: () => 1 })
  const segments = (): number => disk.list('/trips').filter((name) => name.endsWith('.log')).length
  log.open()
  append(log, 3, 10)
  log.setLimits({ segmentBytes: SMALL_BYTES, segmentEntries: 2 })
  append(log, 2, 10)
  expect(segments()).toBe(3)
  log.close()
  log.open()
  append(log, 2, 10)
  expect(segments()).toBe(5)
})

it('a replica log closes without an error if its disk fails, because other replicas share its thread', () => {
  const disk = new SimulatedDisk()
  const log = new ReplicaLog({ fs: disk, directory: '/trips', partition: 0, segmentBytes: SMALL_BYTES, now: () => 1 })
  log.open()
  append(log, 1, 10)
  disk.rates.set('metadata error', 2)
  log.close()
  expect(disk.counts.get('metadata error')).toBe(1)
})

it('a replica log detects that it used to have records if its directory is missing, even after a power failure', async () => {
  for (let seed = 1; seed <= 10; seed++) {
    const disk = new SimulatedDisk()
    const paths = { directory: '/node/trips', markFile: '/node/.synced/trips.0' }
    const newLog = () => new ReplicaLog({ fs: disk, ...paths, partition: 0, segmentBytes: SMALL_BYTES, now: () => 1 })
    const log = newLog()
    log.open()
    append(log, 1, 10)
    await new Promise((resolve) => log.sync(resolve))
    disk.restart()
    disk.removeTree(paths.directory)
    disk.syncDirectory('/node')
    disk.losePower(randomOf(seed))
    expect(() => newLog().open(), `seed ${seed}`).toThrow('SEGMENT_CORRUPT')
  }
})
