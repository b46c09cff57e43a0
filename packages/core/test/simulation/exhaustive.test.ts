import { describe, expect, it } from 'vitest'
import type { Action as LogAction } from '../model/commands.js'
import { runActions } from '../model/run-model.js'
import { randomOf, SEED } from '../support/random.js'
import { SimulatedDisk } from '../support/simulated-disk.js'
import { strideOf } from '../support/stride.js'
import { type Action, Story } from './story.js'

/** If set to N, faults are injected at every Nth call of the whole-log workload, and at every call of the partition workload. */
const EXHAUSTIVE = Number(process.env['WALRUS_EXHAUSTIVE'] ?? 0)

/** Covers every operation of a writer: append, sync, roll, late seal, reopen, resume and rollback. */
const WORKLOAD: Action[] = [
  { type: 'append', records: 2, bytes: 40 },
  { type: 'sync' },
  { type: 'append', records: 1, bytes: 600 },
  { type: 'append', records: 3, bytes: 20 },
  { type: 'sync' },
  { type: 'append', records: 2, bytes: 300 },
  { type: 'reopen', isKilled: true },
  { type: 'append', records: 2, bytes: 10 },
  { type: 'sync' },
  { type: 'append', records: 1, bytes: 10 },
  { type: 'resume' },
  { type: 'append', records: 4, bytes: 100 },
  { type: 'append', records: 4, bytes: 100 },
  { type: 'seal' },
  { type: 'sync' },
  { type: 'compress' },
  { type: 'append', records: 1, bytes: 50 },
  { type: 'takeBack' },
  { type: 'append', records: 2, bytes: 70 },
  { type: 'sync' },
  { type: 'compress' },
  { type: 'reopen', isKilled: false },
  { type: 'append', records: 5, bytes: 0 },
  { type: 'sync' },
]

/** Covers every operation on a log: topics, named producers, trims, cursors and restarts. */
const LOG_WORKLOAD: LogAction[] = [
  { type: 'create', topic: 0, partitions: 1, isPowerSafe: true, segmentEntries: 4 },
  { type: 'create', topic: 1, partitions: 1, isPowerSafe: true, segmentEntries: 3 },
  { type: 'open name', topic: 0, name: 0 },
  { type: 'send', topic: 0, name: 0, records: 2 },
  { type: 'append', topic: 0, records: 1, bytes: 100, time: 3 },
  { type: 'send', topic: 0, name: 0, records: 1 },
  { type: 'sync', topic: 0 },
  { type: 'send', topic: 0, name: 0, records: 3 },
  { type: 'send', topic: 0, name: 0, records: 1, again: 1 },
  { type: 'consume', topic: 0, group: 0, records: 2 },
  { type: 'append', topic: 1, records: 2, bytes: 10, time: 10 },
  { type: 'append', topic: 1, records: 2, bytes: 10, time: 20 },
  { type: 'append', topic: 1, records: 3, bytes: 10, time: 30 },
  { type: 'append', topic: 1, records: 3, bytes: 700, time: 900 },
  { type: 'seal', topic: 1 },
  { type: 'sync', topic: 1 },
  { type: 'retain', topic: 1, ms: 985 },
  { type: 'consume', topic: 1, group: 1, records: 4 },
  { type: 'open name', topic: 0, name: 0 },
  { type: 'replace writer', topic: 0 },
  { type: 'send', topic: 0, name: 0, records: 2 },
  { type: 'send', topic: 0, name: 0, records: 1, again: 3 },
  { type: 'send', topic: 0, name: 0, records: 1, isOld: true },
  { type: 'sync', topic: 0 },
  { type: 'trim', topic: 1, part: 500 },
  { type: 'append', topic: 1, records: 1, bytes: 10, time: 500 },
  { type: 'kill', mode: 'strict' },
  { type: 'open name', topic: 0, name: 0 },
  { type: 'send', topic: 0, name: 0, records: 1, again: 0 },
  { type: 'trim', topic: 0, part: 900 },
  { type: 'send', topic: 0, name: 0, records: 2 },
  { type: 'sync', topic: 0 },
  { type: 'trim', topic: 0, part: 500 },
  { type: 'seek', topic: 0, group: 0, part: 900, isStale: false },
  { type: 'seek', topic: 0, group: 0, part: 100, isStale: true },
  { type: 'append', topic: 1, records: 2, bytes: 10, time: 600 },
  { type: 'roll', topic: 1 },
  { type: 'sync', topic: 1 },
  { type: 'retain', topic: 1, records: 2 },
  { type: 'compress', topic: 0, choice: 0 },
  { type: 'back up', steps: 9, meanwhile: { type: 'append segments', topic: 0, segments: 1, records: 2, key: 0 } },
  { type: 'read on', topic: 0, windows: 2 },
  { type: 'compact cursors' },
  { type: 'consume', topic: 1, group: 1, records: 4 },
  { type: 'close', mode: 'tail' },
  { type: 'take back', topic: 1 },
  { type: 'delete', topic: 1 },
  { type: 'create', topic: 1, partitions: 2, isPowerSafe: false, segmentEntries: 4 },
  { type: 'append', topic: 1, records: 2, bytes: 10, time: 10 },
  { type: 'read by time', topic: 1, time: 10 },
  { type: 'lose power', mode: 'strict' },
  { type: 'append', topic: 0, records: 2, bytes: 10, time: 10 },
  { type: 'sync', topic: 0 },
]

/** Runs with the fault that `place` sets up, and returns the disk. `seed` decides what survives a power failure. */
type Workload = (seed: number, place: (disk: SimulatedDisk) => void) => SimulatedDisk

const WORKLOADS: Record<string, Workload> = {
  'a partition': (seed, place) => {
    const disk = new SimulatedDisk(randomOf(seed))
    place(disk)
    const story = new Story(disk, randomOf(seed + 1), { segmentBytes: 4096, segmentEntries: 6 })
    for (const action of WORKLOAD) story.run(action)
    story.end()
    return disk
  },
  'a whole log': (seed, place) => runActions(LOG_WORKLOAD, seed, place).disk,
}

/** A fault is injected at every nth call. The strides are prime, so that they do not keep hitting the same step of a repeated sequence. */
const STRIDES = { 'a partition': strideOf(13), 'a whole log': EXHAUSTIVE || 61 }
/** Writes are rare, so the stride for write faults is divided by this factor. */
const WRITES_MORE_OFTEN = 5
/** The minimum number of calls, and of writes, in each workload. */
const CALLS_MIN = { 'a partition': { all: 100, writes: 20 }, 'a whole log': { all: 500, writes: 20 } }

interface Placement {
  run: Workload
  stride: number
  place: (disk: SimulatedDisk, call: number) => void
  isPlaced: (disk: SimulatedDisk) => boolean
  isEligible?: (call: string) => boolean
}

/** Runs the workload with the fault at each selected call in turn. Returns the number of faults placed. */
function everywhere({ run, stride, place, isPlaced, isEligible = () => true }: Placement): number {
  const calls: string[] = []
  // Up to its fault, every later run makes the same calls as this fault-free run.
  run(SEED, (disk) => {
    disk.trace = (line) => {
      const [number, what] = line.split(' ')
      if (Number(number) === calls.length + 1) calls.push(what)
    }
  })
  expect(calls.length).toBeGreaterThan(150)
  const eligible = [...calls.keys()].filter((index) => isEligible(calls[index])).map((index) => index + 1)
  const tried = eligible.filter((_, index) => index % stride === SEED % stride)
  let placed = 0
  for (const call of [...tried, calls.length + 1]) {
    try {
      const disk = run(SEED, (fresh) => place(fresh, call))
      if (isPlaced(disk)) placed++
      else expect(call, 'where no fault could be placed').toBeGreaterThan(calls.length)
    } catch (error) {
      throw new Error(`at call ${call}, WALRUS_TEST_SEED=${SEED}: ${(error as Error).message}`, { cause: error })
    }
  }
  return placed
}

describe.each(['a partition', 'a whole log'] as const)('the fixed workload of %s on a disk', (name) => {
  const run = WORKLOADS[name]
  const stride = STRIDES[name]
  const callsMin = CALLS_MIN[name]

  it.each(['error', 'short write', 'disk full'] as const)(
    'keeps every guarantee no matter which call fails (%s)',
    (fault) => {
      const strideHere = fault === 'error' ? stride : Math.ceil(stride / WRITES_MORE_OFTEN)
      const placed = everywhere({
        run,
        stride: strideHere,
        place: (disk, call) => {
          disk.planned = { call, fault }
        },
        isPlaced: (disk) => disk.wasPlaced,
        isEligible: (call) => fault === 'error' || call === 'write',
      })
      console.log(`${name}, ${fault}: placed at ${placed} calls`)
      expect(placed * strideHere).toBeGreaterThan(fault === 'error' ? callsMin.all : callsMin.writes)
    },
  )

  it('keeps every guarantee if any one existence check fails', () => {
    let placed = 0
    for (let check = 1 + (SEED % stride); ; check += stride) {
      try {
        const disk = run(SEED, (fresh) => {
          fresh.planned = { call: check, fault: 'look error' }
        })
        if (!disk.wasPlaced) break
      } catch (error) {
        throw new Error(`at existence check ${check}, WALRUS_TEST_SEED=${SEED}: ${(error as Error).message}`, {
          cause: error,
        })
      }
      placed++
    }
    console.log(`${name}, look error: placed at ${placed} existence checks`)
    expect(placed * stride).toBeGreaterThan(20)
  })

  it.each([false, true])('keeps every guarantee if its process dies at any call (power lost: %s)', (isPowerLost) => {
    const placed = everywhere({
      run,
      stride,
      place: (disk, call) => {
        disk.dieAt = call
        disk.isPowerLostWithProcess = isPowerLost
      },
      isPlaced: (disk) => disk.counts.has('process died'),
    })
    console.log(`${name}, process died, power lost ${isPowerLost}: placed at ${placed} calls`)
    expect(placed * stride).toBeGreaterThan(callsMin.all)
  })
})
