import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { hasEnoughSeeds, runSeeds } from '../../../core/test/simulation/run-seeds.js'
import { below } from '../../../core/test/support/random.js'
import { pretendWorkerThread } from '../support/interleave.js'
import { MOVED, REPLAYED, runWriterStory, type StoryShape } from './writer-story.js'

const SHAPE: StoryShape = {
  partitions: 6,
  durabilities: ['disk', 'disk', 'disk', 'disk', 'os', { everyMs: 50 }],
  segmentBytes: 16 * 1024,
  segmentEntries: 100,
  arenaBytes: 4 * 1024 * 1024,
  roundShare: 0.3,
  optionsOf: (random) => ({
    walThresholds: {
      scoreToEnter: below(random, 3),
      checkpointBytes: [2000, 10_000, 100_000][below(random, 3)],
      checkpointMs: [50, 10_000][below(random, 2)],
    },
  }),
}

describe('partitions that share a write-ahead log, on a disk that fails, fills up and loses power', () => {
  let restore: () => void
  beforeAll(() => {
    restore = pretendWorkerThread()
  })
  afterAll(() => restore())

  it('store each acknowledged record once at its offset, whichever thread dies', async () => {
    const usual = { from: 1, seeds: 15, only: 'writer-wal' }
    const { failed, counts } = await runSeeds(usual, (...story) => runWriterStory(SHAPE, ...story))
    expect(failed).toEqual([])
    // A run with a single seed may never replay the write-ahead log.
    if (hasEnoughSeeds(counts, usual.seeds)) expect(counts.faults.get(REPLAYED)).toBeGreaterThan(counts.seeds / 2)
  })

  it('do so while partitions move between two writers', async () => {
    const usual = { from: 1, seeds: 15, only: 'writer-wal' }
    const { failed, counts } = await runSeeds(usual, (...story) =>
      runWriterStory({ ...SHAPE, moveShare: 0.4 }, ...story),
    )
    expect(failed).toEqual([])
    if (hasEnoughSeeds(counts, usual.seeds)) expect(counts.faults.get(MOVED)).toBeGreaterThan(counts.seeds)
  })
})
