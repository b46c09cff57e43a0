// Stubs on the simulated disk: how they are created, and how the engine handles them.

import path from 'node:path'
import {
  compactPartition,
  compressSegment,
  decideRetention,
  decodeStub,
  encodeStub,
  ensureReserve,
  type FileSystem,
  partitionSize,
  planOffload,
  publishFile,
  RESERVE_FILE,
  Region,
  readStub,
  readWholeFile,
  recallNext,
  SegmentReader,
  segmentBases,
  segmentFileName,
  stubSegment,
  TopicStore,
  verifyPartition,
  WalrusError,
} from '@walrus-log/core'
import { describe, expect, test } from 'vitest'
import { StubFileSystem } from '#store/cold/index.js'
import { isOffloaded, Offloading } from '../../../actors/dist/log/maintenance/offloading.js'
import type { ReaderPool } from '../../../actors/dist/log/pool/reader-pool.js'
import { namespaceCalls } from '../../../actors/dist/log/pool/store-calls.js'
import { appendSynced, openPartition, readRecords, START_MS } from '../../../core/test/support/partition.js'
import { checkPowerFailures } from '../../../core/test/support/power-failures.js'
import { randomOf } from '../../../core/test/support/random.js'
import { SimulatedDisk } from '../../../core/test/support/simulated-disk.js'
import { objectSource } from '../support/object-source.js'
import { type Objects, stubAll, upload, uploadSegment } from '../support/stubbing.js'

const LOG = path.resolve('/log')
const PARTITION = path.join(LOG, 'topic', '0')
const OBJECT_BYTES = 700
/** Four sealed segments of ten records, and an open one. */
const VALUES = Array.from({ length: 45 }, (_, offset) => `record ${offset} `.repeat(8))
const OPEN = { baseOffset: 40, position: 1000, offset: 45 }
const MODES = ['strict', 'tail', 'skip'] as const
const nameOf = (base: number): string => path.join(PARTITION, segmentFileName(base))
const coded = (code: string, text = '') => expect.objectContaining({ code, message: expect.stringContaining(text) })

class Fixture {
  readonly disk: SimulatedDisk
  readonly objects: Objects
  readonly fs: FileSystem
  requests = 0
  isDown = false

  constructor(disk: SimulatedDisk, objects: Objects = new Map()) {
    this.disk = disk
    this.objects = objects
    const get = (key: string) => {
      this.requests++
      if (this.isDown) throw new WalrusError('STORE_UNAVAILABLE', 'the store is down')
      return objects.get(key)
    }
    this.fs = new StubFileSystem(disk, objectSource(get))
  }

  static written(compression?: 'lz4'): Fixture {
    const disk = new SimulatedDisk()
    const log = openPartition(PARTITION, { fs: disk, segmentEntries: 10 })
    for (const value of VALUES) appendSynced(log, value)
    log.close()
    if (compression) for (const base of [0, 10, 20, 30]) compressSegment(disk, PARTITION, base, compression)
    return new Fixture(disk)
  }

  static restored(compression?: 'lz4'): Fixture {
    const fixture = Fixture.written(compression)
    stubAll(fixture.disk, PARTITION, fixture.objects, OBJECT_BYTES)
    return fixture
  }

  upload(base: number) {
    return uploadSegment(this.disk, PARTITION, base, this.objects, OBJECT_BYTES)
  }

  values(from = 0): string[] {
    return readRecords(PARTITION, from, VALUES.length, { fs: this.fs }).map(({ value }) => value)
  }

  stubs(): number[] {
    return segmentBases(this.disk.list(PARTITION)).filter((base) => readStub(this.disk, nameOf(base)))
  }

  findings() {
    return verifyPartition(this.fs, { topic: 'topic', partition: 0, directory: PARTITION }).findings
  }

  keyOf(base: number): string {
    return readStub(this.disk, nameOf(base))!.extents[0].key
  }
}

describe('the stub format', () => {
  const stub = { head: new Uint8Array([1, 2, 3]), extents: [{ key: 'packs/7.0', position: 4096, length: 300 }] }
  const GOLDEN =
    '574c534703000000000000000300000001000000530269e40000000000000000000000000000000000000000000000000000000000000000000000002ab41d1b574c535455420d0a010203000000000000100000000000002c01000000000000090000007061636b732f372e30000000'

  test('matches the specification', () => {
    expect(Buffer.from(encodeStub(stub)).toString('hex')).toBe(GOLDEN)
    expect(decodeStub(Buffer.from(GOLDEN, 'hex'), 'file')).toEqual({ ...stub, isGrowing: false })
  })

  test('detects a change to any byte or to the length', () => {
    const bytes = encodeStub(stub)
    for (let at = 0; at < bytes.length; at++) {
      expect(() => decodeStub(bytes.with(at, bytes[at] ^ 4), 'file')).toThrow(coded('SEGMENT_CORRUPT', 'damaged stub'))
      expect(() => decodeStub(bytes.subarray(0, at), 'file')).toThrow(coded('SEGMENT_CORRUPT', 'damaged stub'))
    }
  })
})

describe.each([undefined, 'lz4'] as const)('a partition of stubs with compression %s', (compression) => {
  test('can be read from any offset, and passes verification', () => {
    const fixture = Fixture.restored(compression)
    for (const from of [0, 7, 10, 39, 40]) expect(fixture.values(from)).toEqual(VALUES.slice(from))
    expect(fixture.findings()).toEqual([])
  })

  test('can be opened in every recovery mode, and have its size and retention computed, without a request to the store', () => {
    const { fs, disk } = Fixture.written(compression)
    const decide = (on: FileSystem) =>
      [{ bytes: 2500 }, { ms: 1 }].map((limit) => decideRetention(on, PARTITION, OPEN, limit, { nowMs: START_MS + 9 }))
    const [size, plans] = [partitionSize(disk, PARTITION, 40, 1000), decide(disk)]
    stubAll(disk, PARTITION, new Map(), OBJECT_BYTES)
    const local = fs.local!
    for (const recovery of MODES) {
      const log = openPartition(PARTITION, { fs: local, recovery })
      expect(log.offsetNext).toBe(45)
      log.close()
    }
    expect(partitionSize(local, PARTITION, 40, 1000)).toEqual({ ...size, localBytes: 1000 })
    expect(decide(local)).toEqual(plans)
    expect(new SegmentReader(local, PARTITION).locateTimestamp(START_MS + 1, 45).baseOffset).toBe(40)
  })

  test('does not treat an outage as damage, or skip it as a gap', () => {
    const fixture = Fixture.restored(compression)
    fixture.isDown = true
    const reader = new SegmentReader(fixture.fs, PARTITION, { skip: true })
    const fill = () => reader.fill(reader.locate(0), Region.allocate(4096), 45, true)
    for (const action of [fill, () => reader.locate(5), () => fixture.findings()]) {
      expect(action).toThrow(coded('STORE_UNAVAILABLE'))
    }
    fixture.isDown = false
    expect(fill().next.offset).toBe(10)
  })

  test('names the damaged or missing object when a read or a verification fails', () => {
    for (const isMissing of [false, true]) {
      const fixture = Fixture.restored(compression)
      const key = fixture.keyOf(10)
      if (isMissing) fixture.objects.delete(key)
      else fixture.objects.get(key)![300] ^= 1
      expect(() => fixture.values()).toThrow(coded('SEGMENT_CORRUPT', key))
      expect(fixture.findings()).toMatchObject([{ kind: 'object', what: expect.stringContaining(key) }])
      expect(fixture.findings()[0].what).not.toContain('restore')
      expect(fixture.values(20)).toEqual(VALUES.slice(20))
    }
  })

  test('rebuilds a lost index from the store, and has no stub truncated in any recovery mode', () => {
    for (const recovery of MODES) {
      const fixture = Fixture.restored(compression)
      fixture.disk.remove(nameOf(10).replace('.log', '.index'))
      fixture.objects.get(fixture.keyOf(10))![300] ^= 1
      const open = () => openPartition(PARTITION, { fs: fixture.fs, recovery }).close()
      expect(open).toThrow(coded('SEGMENT_CORRUPT', fixture.keyOf(10)))
      fixture.objects.get(fixture.keyOf(10))![300] ^= 1
      open()
      expect(fixture.stubs()).toEqual([0, 10, 20, 30])
      expect(fixture.values()).toEqual(VALUES)
    }
  })

  test('downloads an offloaded segment again byte for byte, unless its object is damaged', () => {
    const fixture = Fixture.written(compression)
    const original = readWholeFile(fixture.disk, nameOf(10))
    stubSegment(fixture.fs, LOG, PARTITION, fixture.upload(10))
    const recall = () => recallNext(fixture.fs, PARTITION, 0, () => false)
    const object = fixture.objects.get(fixture.keyOf(10))!
    object[300] ^= 1
    expect(recall).toThrow(coded('SEGMENT_CORRUPT', fixture.keyOf(10)))
    object[300] ^= 1
    expect([recall(), recall()]).toEqual([11, undefined])
    expect(readWholeFile(fixture.disk, nameOf(10))).toEqual(original)
  })
})

test('a power failure while a segment is being downloaded leaves either the stub or the whole segment, and a later one leaves the segment', () => {
  const { disk, fs, objects } = Fixture.restored()
  checkPowerFailures(
    disk,
    () => recallNext(fs, PARTITION, 30, () => false),
    (after, isDone) => {
      const fixture = new Fixture(after, objects)
      expect(fixture.values(30)).toEqual(VALUES.slice(30))
      if (isDone) expect(fixture.stubs()).toEqual([0, 10, 20])
    },
  )
})

test('a stub opened without its store fails with a clear error in every recovery mode', () => {
  const { disk } = Fixture.restored()
  const needsStore = coded('INVALID_ARGUMENT', "its 'store' option")
  for (const recovery of MODES) expect(() => openPartition(PARTITION, { fs: disk, recovery })).toThrow(needsStore)
  expect(() => readRecords(PARTITION, 0, 45, { fs: disk })).toThrow(needsStore)
  expect(() => verifyPartition(disk, { topic: 'topic', partition: 0, directory: PARTITION })).toThrow(needsStore)
})

test('a stub with a damaged header is not mistaken for a torn segment', () => {
  const { disk, fs } = Fixture.restored()
  disk.open(nameOf(30), 'write').write(new Uint8Array(8), 0, 8, 0)
  for (const recovery of MODES) {
    expect(() => openPartition(PARTITION, { fs, recovery })).toThrow(coded('SEGMENT_CORRUPT', 'damaged stub'))
  }
})

test('a stub rejects writes, is skipped by compression, and survives compaction', () => {
  const fixture = Fixture.restored()
  const file = fixture.fs.open(nameOf(0), 'write')
  expect(() => file.truncate(0)).toThrow(coded('EROFS'))
  expect(() => file.write(new Uint8Array(1), 0, 1, 0)).toThrow(coded('EROFS'))
  expect(compressSegment(fixture.fs, PARTITION, 0, 'lz4')).toBe('unfit')
  const times = { nowMs: START_MS, deleteGraceMs: 0, isStopped: () => false }
  compactPartition({ fs: fixture.fs, directory: PARTITION, openBase: 40, ...times })
  expect(fixture.values()).toEqual(VALUES)
})

test('a reader keeps working when a stub grows, moves, and becomes compressed', () => {
  const fixture = Fixture.written()
  const { disk, objects } = fixture
  const raw = readWholeFile(disk, nameOf(0))
  const compressed = disk.clone()
  compressSegment(compressed, PARTITION, 0, 'lz4')
  const publish = (bytes: Uint8Array, key: string): void => {
    objects.clear()
    objects.set(key, bytes)
    const stub = {
      head: bytes.subarray(0, 128),
      extents: [{ key, position: 0, length: bytes.length }],
      isGrowing: true,
    }
    publishFile(disk, PARTITION, segmentFileName(0), encodeStub(stub))
  }
  const batchBytes = (raw.length - 64) / 10
  const reader = new SegmentReader(fixture.fs, PARTITION)
  let next = reader.locate(0)
  const readTo = (offset: number): number => {
    next = reader.fill(next, Region.allocate(4096), offset, true).next
    return next.offset
  }
  publish(raw.subarray(0, 64 + 2 * batchBytes), 'commits/1')
  expect(readTo(2)).toBe(2)
  publish(raw.subarray(0, 64 + 6 * batchBytes), 'commits/2')
  expect(readTo(4)).toBe(4)
  objects.clear()
  expect(() => readTo(6)).toThrow(coded('STORE_UNAVAILABLE', 'commits/2'))
  publish(raw.subarray(0, 64 + 6 * batchBytes), 'packs/1.0')
  expect(readTo(6)).toBe(6)
  publish(readWholeFile(compressed, nameOf(0)), 'packs/1.1')
  expect(readTo(10)).toBe(10)
})

describe('creating stubs', () => {
  test('a crash at any step leaves the segment or its stub', () => {
    const written = Fixture.written()
    const settled = written.upload(10)
    const outcomes = new Set<number>()
    for (let calls = 0, isDone = false; !isDone; calls++) {
      for (let seed = 1; seed <= 4; seed++) {
        const fixture = new Fixture(written.disk.clone(), written.objects)
        fixture.disk.callsLeft = calls
        try {
          isDone = stubSegment(fixture.fs, LOG, PARTITION, settled)
        } catch (error) {
          if (!fixture.disk.isDead) throw error
        }
        fixture.disk.losePower(randomOf(seed))
        openPartition(PARTITION, { fs: fixture.fs }).close()
        expect(fixture.values()).toEqual(VALUES)
        expect(fixture.disk.list(PARTITION).filter((name) => name.endsWith('.log.tmp'))).toEqual([])
        if (isDone) expect(fixture.stubs()).toEqual([10])
        outcomes.add(fixture.stubs().length)
      }
    }
    expect([...outcomes]).toEqual([0, 1])
  })

  test('a segment is replaced only if it exactly matches the stored file', () => {
    const fixture = Fixture.written()
    const settled = fixture.upload(10)
    const others = [
      { ...settled, segmentId: settled.segmentId + 1 },
      { ...settled, generation: 1 },
      { ...settled, isCompressed: true },
      { ...settled, extents: settled.extents.slice(0, -1) },
      { ...settled, baseOffset: 11 },
      { ...fixture.upload(40) },
    ]
    for (const other of others) expect(stubSegment(fixture.fs, LOG, PARTITION, other)).toBe(false)
    expect(fixture.stubs()).toEqual([])
  })

  test('a reader continues when its open segment becomes a stub', () => {
    const fixture = Fixture.written()
    const reader = new SegmentReader(fixture.fs, PARTITION)
    const { next } = reader.fill(reader.locate(0), Region.allocate(4096), 3, true)
    stubSegment(fixture.fs, LOG, PARTITION, fixture.upload(0))
    for (const one of [reader, new SegmentReader(fixture.fs, PARTITION)]) {
      expect(one.fill(next, Region.allocate(4096), 10, true).next.offset).toBe(10)
    }
  })

  test('the reserve file makes room for a stub on a full disk', () => {
    const fixture = Fixture.written()
    ensureReserve(fixture.fs, LOG)
    fixture.disk.bytesFree = 0
    for (const base of [0, 10]) expect(stubSegment(fixture.fs, LOG, PARTITION, fixture.upload(base))).toBe(true)
    fixture.disk.bytesFree = 1000
    ensureReserve(fixture.fs, LOG)
    expect(fixture.disk.list(LOG)).toEqual(['topic'])
    fixture.disk.bytesFree = 2 ** 20
    ensureReserve(fixture.fs, LOG)
    expect(fixture.disk.list(LOG)).toContain(RESERVE_FILE)
    expect(fixture.values()).toEqual(VALUES)
  })

  test("the reserve file makes room even if the file system frees space only once the file's removal is synced", () => {
    const fixture = Fixture.written()
    const { disk } = fixture
    ensureReserve(fixture.fs, LOG)
    // Before each call, the disk is full unless the reserve's removal is durable.
    disk.trace = () => {
      const after = disk.clone()
      after.losePower(() => 0.9)
      disk.bytesFree = after.exists(path.join(LOG, RESERVE_FILE)) ? 0 : 2 ** 20
    }
    expect(stubSegment(fixture.fs, LOG, PARTITION, fixture.upload(0))).toBe(true)
  })

  test('localRetention selects segments by local bytes or by age, and keeps the last sealed segment', () => {
    const fixture = Fixture.written()
    const plan = (limit: object, nowMs = START_MS) => planOffload(fixture.fs, PARTITION, OPEN, limit, { nowMs })
    const bytes = OPEN.position + upload(fixture.disk, nameOf(20), new Map(), 1e6)[0].length * 2
    expect(plan({ bytes: 0 }).bases).toEqual([0, 10, 20])
    expect(plan({ bytes }).bases).toEqual([0, 10])
    expect(plan({ ms: 50 })).toEqual({ bases: [], localFrom: 0, dueMs: START_MS + 50 })
    expect(plan({ ms: 50 }, START_MS + 50).bases).toEqual([0, 10, 20])
    stubSegment(fixture.fs, LOG, PARTITION, fixture.upload(0))
    expect(plan({ bytes })).toMatchObject({ bases: [10], localFrom: 10 })
  })

  const config = {
    ...new TopicStore(new SimulatedDisk(), LOG).open('topic', {}, { durability: 'disk' }, START_MS),
    localRetention: { bytes: 0 },
  }

  test('a segment is offloaded only after it is compressed and committed', async () => {
    const fixture = Fixture.written()
    const committed = [fixture.upload(0), fixture.upload(10)]
    const pool = { store: namespaceCalls(fixture.fs, LOG) } as unknown as ReaderPool
    const offloading = new Offloading(pool, async (_topic, _partition, bases) =>
      committed.filter(({ baseOffset }) => bases.includes(baseOffset)),
    )
    const state = { localFrom: 0, isWaiting: false }
    const place = { partition: 0, slot: 0, writer: 0, directory: PARTITION, skip: false }
    const step = async (compressedTo: number) => {
      await offloading.step(state, { config, place, open: OPEN, times: { nowMs: START_MS }, compressedTo })
      return [fixture.stubs(), state.isWaiting]
    }
    expect(await step(0)).toEqual([[], false])
    expect(fixture.disk.list(LOG)).toContain(RESERVE_FILE)
    for (const base of [0, 10, 20]) compressSegment(fixture.fs, PARTITION, base, 'lz4')
    expect(await step(21)).toEqual([[], true])
    committed.splice(0, 2, fixture.upload(0), fixture.upload(10))
    expect(await step(21)).toEqual([[0, 10], true])
    committed.push(fixture.upload(20))
    expect(await step(21)).toEqual([[0, 10, 20], false])
    expect(fixture.values()).toEqual(VALUES)
  })

  test('compacted topics and the cursor log stay on the local disk', () => {
    const configs = [config, { ...config, cleanup: 'compact' as const }, { ...config, name: '__cursors' }]
    expect([...configs, { ...config, localRetention: {} }].map(isOffloaded)).toEqual([true, false, false, false])
  })
})
