import { expect, test } from 'vitest'
import { runSeeds } from '../../../core/test/simulation/run-seeds.js'
import { maybeSecured } from '../world/run-story.js'
import { LimitsStory } from './limits-story.js'

test('input at the limits is stored or refused, and never stalls a client, under random faults', async () => {
  const { failed } = await runSeeds({ from: 2, seeds: 4, only: 'programs/limits' }, async (seed, counts, trace) => {
    const story = maybeSecured(seed, new LimitsStory(seed, trace))
    await story.run()
    counts.actions += story.world.events
  })
  expect(failed).toEqual([])
})
