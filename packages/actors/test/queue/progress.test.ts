import { expect, test } from 'vitest'
import { newCounts, runSeeds } from '../../../core/test/simulation/run-seeds.js'
import { FAULTS, ProgressStory } from './progress-story.js'

test.for(FAULTS)('a queue makes progress: %s', async (fault) => {
  const { failed } = await runSeeds({ from: 1, seeds: 3, only: 'queue/progress' }, (seed, counts, trace) =>
    new ProgressStory(seed, fault, counts, trace).tell(),
  )
  expect(failed).toEqual([])
})

// In each of these seeds, the results would use up the reserve unless starts wait for cleaning.
test.for([7, 8, 9])('a full queue makes progress while cleaning is behind (seed %i)', async (seed) => {
  const fault = 'the queue fills the disk, and results are larger than inputs'
  const counts = newCounts()
  await expect(new ProgressStory(seed, fault, counts).tell()).resolves.toBeUndefined()
})
