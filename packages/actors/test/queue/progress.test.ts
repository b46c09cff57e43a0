import { expect, test } from 'vitest'
import { runSeeds } from '../../../core/test/simulation/run-seeds.js'
import { FAULTS, type Fault, ProgressStory } from './progress-story.js'

async function failuresOf(fault: Fault, from: number) {
  const { failed } = await runSeeds({ from, seeds: 3, only: 'queue/progress' }, (seed, counts, trace) =>
    new ProgressStory(seed, fault, counts, trace).tell(),
  )
  return failed
}

test.for(FAULTS)('a queue makes progress: %s', async (fault) => {
  expect(await failuresOf(fault, 1)).toEqual([])
})

// In each of these seeds, the results would use up the reserve unless starts wait for cleaning.
test('a full queue makes progress while cleaning is behind', async () => {
  expect(await failuresOf('the queue fills the disk, and results are larger than inputs', 7)).toEqual([])
})
