import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { hasEnoughSeeds, runSeeds } from '../../../core/test/simulation/run-seeds.js'
import { below } from '../../../core/test/support/random.js'
import { pretendWorkerThread } from '../support/interleave.js'
import { MOVED, runWriterStory, type StoryShape } from './writer-story.js'

const SHAPE: StoryShape = {
  partitions: 3,
  durabilities: ['store', 'store', 'store', 'disk'],
  segmentBytes: 8192,
  segmentEntries: 50,
  arenaBytes: 4 * 1024 * 1024,
  roundShare: 0.1,
  storeShare: 0.2,
  // A `scoreToEnter` of 1000 keeps all partitions out of the write-ahead log.
  optionsOf: (random) => ({ walThresholds: { scoreToEnter: [0, 1, 1000][below(random, 3)], checkpointBytes: 10_000 } }),
}

describe("partitions with durability 'store', on a failing disk and a slow store", () => {
  let restore: () => void
  beforeAll(() => {
    restore = pretendWorkerThread()
  })
  afterAll(() => restore())

  it('expose and acknowledge only uploaded records, and never truncate a record that may have been uploaded', async () => {
    const usual = { from: 1, seeds: 20, only: 'writer-store' }
    const { failed } = await runSeeds(usual, (...story) => runWriterStory(SHAPE, ...story))
    expect(failed).toEqual([])
  })

  it('do so while partitions move between two writers', async () => {
    const usual = { from: 1, seeds: 15, only: 'writer-store' }
    const { failed, counts } = await runSeeds(usual, (...story) =>
      runWriterStory({ ...SHAPE, moveShare: 0.4 }, ...story),
    )
    expect(failed).toEqual([])
    if (hasEnoughSeeds(counts, usual.seeds)) expect(counts.faults.get(MOVED)).toBeGreaterThan(counts.seeds)
  })
})
