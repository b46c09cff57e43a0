import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import {
  chooseFaults,
  countFaults,
  runSeeds,
  type TortureCounts,
  type Trace,
} from '../../../core/test/simulation/run-seeds.js'
import { below, randomOf } from '../../../core/test/support/random.js'
import { SimulatedDisk } from '../../../core/test/support/simulated-disk.js'
import { pretendWorkerThread } from '../support/interleave.js'
import { replace } from '../support/replace.js'
import { WriterStory } from './writer-story.js'

describe("a partition's writer and its sync thread, on a disk that fails, fills up and loses power", () => {
  let restore: () => void
  beforeAll(() => {
    restore = pretendWorkerThread()
  })
  afterAll(() => restore())

  it('keep what they have acknowledged, once and in its place, whoever dies', { timeout: 0 }, async () => {
    const { failed } = await runSeeds({ from: 1, seeds: 40, only: 'writer' }, writerOnce)
    expect(failed).toEqual([])
  })
})

function writerOnce(seed: number, counts: TortureCounts, trace?: Trace): void {
  const random = randomOf(seed)
  const disk = new SimulatedDisk(randomOf(seed ^ 0x5bd1_e995))
  disk.trace = trace
  chooseFaults(disk, random)
  const clock = { nowMs: 1000 }
  const restoreNow = replace(performance, 'now', () => clock.nowMs)
  // A story that fails has not taken its own wait back.
  const restoreWait = replace(Atomics, 'wait', Atomics.wait)
  const story = new WriterStory(disk, random, clock)
  const actions = 20 + below(random, 200)
  try {
    for (let action = 0; action < actions; action++) story.step()
    story.end()
  } finally {
    restoreWait()
    restoreNow()
    counts.actions += actions
    counts.recoveries += story.recoveries
    countFaults(disk, counts)
  }
}
