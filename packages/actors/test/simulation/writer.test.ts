import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { hasEnoughSeeds, newCounts, runSeeds } from '../../../core/test/simulation/run-seeds.js'
import { pretendWorkerThread } from '../support/interleave.js'
import { MOVED, runWriterStory, type StoryShape } from './writer-story.js'

const SHAPE: StoryShape = {
  partitions: 2,
  durabilities: ['disk', 'disk', 'os', { everyMs: 50 }],
  segmentBytes: 4096,
  segmentEntries: 30,
  arenaBytes: 2 * 1024 * 1024,
  roundShare: 0,
}

describe("a partition's writer and its sync thread, on a disk that fails, fills up and loses power", () => {
  let restore: () => void
  beforeAll(() => {
    restore = pretendWorkerThread()
  })
  afterAll(() => restore())

  it('store each acknowledged record once at its offset, whichever thread dies', async () => {
    const { failed } = await runSeeds({ from: 1, seeds: 40, only: 'writer' }, (...story) =>
      runWriterStory(SHAPE, ...story),
    )
    expect(failed).toEqual([])
  })

  it('never run a sync turn inside the one that the writer waits for', () => {
    expect(() => runWriterStory(SHAPE, 338_826_900, newCounts())).not.toThrow()
  })

  it('do so while partitions move between two writers', async () => {
    const usual = { from: 1, seeds: 30, only: 'writer' }
    const { failed, counts } = await runSeeds(usual, (...story) =>
      runWriterStory({ ...SHAPE, moveShare: 0.4 }, ...story),
    )
    expect(failed).toEqual([])
    if (hasEnoughSeeds(counts, usual.seeds)) expect(counts.faults.get(MOVED)).toBeGreaterThan(counts.seeds)
  })
})
