import { expect, test } from 'vitest'
import { hasEnoughSeeds, runSeeds } from '../../../core/test/simulation/run-seeds.js'
import { tellSharedStory } from './shared-story.js'

const SEEDS = 12

test('a shared log loses, doubles and reorders nothing while its owners are killed, frozen and closed', async () => {
  const { failed, counts } = await runSeeds({ from: 1, seeds: SEEDS, only: 'shared/simulation' }, tellSharedStory)
  expect(failed).toEqual([])
  if (hasEnoughSeeds(counts, SEEDS)) expect(counts.faults.get('(before the files were open)')).toBeGreaterThan(0)
})
