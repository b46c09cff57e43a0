import { describe, expect, it } from 'vitest'
import { modelOnce } from '../model/run-model.js'
import { below, randomOf } from '../support/random.js'
import { SimulatedDisk } from '../support/simulated-disk.js'
import { chooseFaults, countFaults, runSeeds, type TortureCounts, type Trace } from './run-seeds.js'
import { randomAction, Story } from './story.js'

/** Enough that each fault comes. */
const SEEDS = 30

describe('a log on a disk that loses power, fails, fills up and rots', () => {
  it('keeps every promise, in every recovery, whatever the seed', { timeout: 0 }, async () => {
    const { failed, counts } = await runSeeds(
      { from: 830_000_000, seeds: SEEDS, only: 'core' },
      (seed, counts, trace) => {
        partitionOnce(seed, counts, trace)
        modelOnce(seed, counts, trace)
      },
    )
    expect(failed).toEqual([])
    if (counts.seeds >= SEEDS) expect([...counts.faults.keys()]).toContain('page dropped')
  })

  it('has a backup follow where a loss of power has moved its beginning back', () => {
    const counts: TortureCounts = { seeds: 0, actions: 0, recoveries: 0, faults: new Map() }
    modelOnce(24_421, counts)
    expect(counts.actions).toBeGreaterThan(0)
  })
})

/** What is done to one partition, what fails, what is lost. */
function partitionOnce(seed: number, counts: TortureCounts, trace?: Trace): void {
  const random = randomOf(seed)
  const disk = new SimulatedDisk(randomOf(seed ^ 0x5bd1_e995))
  disk.trace = trace
  chooseFaults(disk, random)
  const segmentBytes = 4096
  const story = new Story(disk, random, { segmentBytes, segmentEntries: 2 + below(random, 20) })
  const actions = 10 + below(random, 70)
  try {
    for (let action = 0; action < actions; action++) story.run(randomAction(random))
    story.end()
    story.rot()
  } finally {
    counts.actions += actions
    counts.recoveries += story.recoveries
    countFaults(disk, counts)
  }
}
