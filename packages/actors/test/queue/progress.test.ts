import { expect, test } from 'vitest'
import { runSeeds } from '../../../core/test/simulation/run-seeds.js'
import { FAULTS, ProgressStory } from './progress-story.js'

test.for(FAULTS)('a queue makes progress: %s', async (fault) => {
  const { failed } = await runSeeds({ from: 1, seeds: 3, only: 'queue/progress' }, (seed, counts, trace) =>
    new ProgressStory(seed, fault, counts, trace).tell(),
  )
  expect(failed).toEqual([])
})
