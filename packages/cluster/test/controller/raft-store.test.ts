import { describe, expect, it } from 'vitest'
import { RaftStore } from '#cluster/controller/raft-store.js'
import type { RaftWrite } from '#cluster/raft/raft.js'
import { randomOf } from '../../../core/test/support/random.js'
import { SimulatedDisk } from '../../../core/test/support/simulated-disk.js'
import { withSyncs } from '../raft/simulation/file-store.js'

const SEGMENT_BYTES = 4096
const members = [{ id: 1, isVoter: true, context: '' }]

/** A write of the entry at `index`, or of a snapshot up to `index`. */
function writeOf(index: number, isSnapshot = false): RaftWrite {
  const data = Buffer.from(`${index} ${'x'.repeat(50)}`)
  const snapshot = isSnapshot ? { index, term: 1, members, data } : null
  return {
    number: index,
    term: 1,
    vote: 1,
    snapshot,
    entries: isSnapshot ? [] : [{ index, term: 1, data, members: null }],
  }
}

interface Opened {
  store: RaftStore
  synced: number[]
  failures: unknown[]
  /** Functions that complete the pending syncs. */
  syncs: (() => void)[]
}

/** With `isLate`, the test decides when syncs complete. */
function open(disk: SimulatedDisk, isLate = false, segmentBytes = SEGMENT_BYTES): Opened {
  const synced: number[] = []
  const failures: unknown[] = []
  const syncs: (() => void)[] = []
  const store = new RaftStore({
    machine: { fs: isLate ? withSyncs(disk, syncs) : disk, dateMs: Date.now },
    directory: '/raft',
    segmentBytes,
    onSynced: (number) => void synced.push(number),
    onFailed: (error) => void failures.push(error),
  })
  return { store, synced, failures, syncs }
}

describe('RaftStore', () => {
  it('deletes the segments before a snapshot, and reopens from that snapshot', () => {
    const disk = new SimulatedDisk()
    const { store } = open(disk)
    let filesMax = 0
    for (let index = 1; index <= 2000; index++) {
      store.write(writeOf(index, index % 100 === 1))
      filesMax = Math.max(filesMax, disk.list('/raft').filter((name) => name.endsWith('.log')).length)
    }
    // Without deletion there would be over 100 segments. The entries after a snapshot fill 6, and up to two earlier segments remain.
    expect(filesMax).toBeLessThan(10)
    disk.losePower(() => 0.5)
    const { snapshot, entries } = open(disk).store.stored()
    expect(snapshot.index).toBe(1901)
    expect(entries.map(({ index }) => index)).toEqual(Array.from({ length: 99 }, (_, at) => 1902 + at))
  })

  it('keeps writing on a disk that stays full, because each snapshot gives the reserve its space back', () => {
    const disk = new SimulatedDisk()
    const { store, synced, failures } = open(disk, false, 2 ** 24)
    store.write(writeOf(1, true))
    store.fillReserve(32 * 1024)
    // The writes take several times the reserve. After each snapshot, another program takes what the reserve has left free.
    for (let index = 2; index <= 2000; index++) {
      if (index % 100 === 2) disk.bytesFree = 0
      store.write(writeOf(index, index % 100 === 1))
    }
    expect([synced.at(-1), failures]).toEqual([2000, []])
    disk.losePower(() => 0.5)
    expect(open(disk).store.stored()).toMatchObject({ snapshot: { index: 1901 }, entries: { length: 99 } })
  })

  it('loses no synced write if the power fails during a snapshot on a full disk', () => {
    for (let calls = 0, isDone = false; !isDone; calls++) {
      const disk = new SimulatedDisk()
      const { store, synced } = open(disk)
      store.write(writeOf(1, true))
      store.fillReserve(64 * 1024)
      disk.bytesFree = 0
      for (let index = 2; index <= 9; index++) store.write(writeOf(index))
      disk.callsLeft = calls
      try {
        store.write(writeOf(10, true))
        store.write(writeOf(11))
      } catch (error) {
        if (!disk.isDead) throw error
      }
      isDone = !disk.isDead
      disk.losePower(randomOf(calls))
      const { snapshot, entries } = open(disk).store.stored()
      expect(snapshot.index + entries.length, `after ${calls} calls`).toBeGreaterThanOrEqual(synced.at(-1)!)
    }
  })

  it('runs one sync at a time, and the next sync covers all writes made in the meantime', () => {
    const { store, synced, syncs } = open(new SimulatedDisk(), true)
    for (let index = 1; index <= 4; index++) store.write(writeOf(index, index === 1))
    expect(syncs).toHaveLength(1)
    syncs.shift()!()
    expect(synced).toEqual([1])
    expect(syncs).toHaveLength(1)
    syncs.shift()!()
    expect(synced).toEqual([1, 4])
    expect(syncs).toHaveLength(0)
  })

  it('refuses to open if its files or its last records are missing', () => {
    for (const isCut of [false, true]) {
      const disk = new SimulatedDisk()
      const { store } = open(disk)
      for (let index = 1; index <= 100; index++) store.write(writeOf(index, index === 1))
      store.close()
      if (isCut) disk.remove(`/raft/${disk.list('/raft').findLast((name) => name.endsWith('.log'))}`)
      else disk.removeTree('/raft')
      expect(() => open(disk)).toThrow('had been acknowledged')
    }
  })

  it('reopens without producer files, as after the disk filled up while a segment was being sealed', () => {
    const disk = new SimulatedDisk()
    for (let run = 0; run < 3; run++) {
      const { store } = open(disk)
      for (let index = run * 100 + 1; index <= run * 100 + 100; index++) store.write(writeOf(index, index % 20 === 1))
      store.close()
      for (const name of disk.list('/raft')) if (name.endsWith('.producers')) disk.remove(`/raft/${name}`)
    }
    expect(open(disk).store.stored().snapshot.index).toBe(281)
  })

  it('reopens after a write failed during a sync', () => {
    const disk = new SimulatedDisk()
    const { store, syncs } = open(disk, true)
    store.write(writeOf(1, true))
    disk.coming.set('write error', 0)
    expect(() => store.write(writeOf(2))).toThrow('EIO')
    while (syncs.length > 0) syncs.shift()!()
    store.close()
    expect(open(disk).store.stored()).toMatchObject({ snapshot: { index: 1 }, entries: [] })
  })

  it('reports no write as durable after a sync has failed', () => {
    const disk = new SimulatedDisk()
    const { store, synced, failures, syncs } = open(disk, true)
    store.write(writeOf(1, true))
    store.write(writeOf(2))
    disk.coming.set('sync error', 0)
    syncs.shift()!()
    store.write(writeOf(3))
    expect([synced, syncs]).toEqual([[], []])
    expect(failures).toMatchObject([{ code: 'EIO' }])
  })
})
