import { expect, test } from 'vitest'
import { runSeeds } from '../../../core/test/simulation/run-seeds.js'
import { runStory } from './run-story.js'
import { TierStory } from './tier-story.js'

test('a tiered topic keeps its records and stores each in the bucket once, while nodes and the store fail', async () => {
  const { failed } = await runSeeds({ from: 1, seeds: 3, only: 'tier.test' }, async (seed, counts, trace) => {
    await runStory((traced) => new TierStory(seed, traced), counts, trace)
  })
  expect(failed).toEqual([])
})
