import { expect, test } from 'vitest'
import { hasEnoughSeeds, runSeeds } from '../../../core/test/simulation/run-seeds.js'
import { runStory } from './run-story.js'
import { SecuringStory } from './securing-story.js'

/** A run of this many seeds must cover all `STEPS`. */
const SEEDS_FOR_ALL = 40
const STEPS = ['(undone)', '(revoked)', '(secret changed)', '(text requests denied)', 'stale callers at thread ports']

test('an operator can secure a running cluster, revoke tokens and rotate the secret under random faults', async () => {
  const { failed, counts } = await runSeeds(
    { from: 1, seeds: 6, only: 'securing.test' },
    async (seed, counts, trace) => {
      await runStory((say) => new SecuringStory(seed, say), counts, trace)
    },
  )
  expect(failed).toEqual([])
  if (hasEnoughSeeds(counts, SEEDS_FOR_ALL)) expect([...counts.faults.keys()]).toEqual(expect.arrayContaining(STEPS))
})
