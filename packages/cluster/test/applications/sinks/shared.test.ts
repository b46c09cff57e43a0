import { expect, test } from 'vitest'
import { hasEnoughSeeds, runSeeds } from '../../../../core/test/simulation/run-seeds.js'
import { SharedSinkStory } from './shared-story.js'
import { EFFECTS } from './sinks.js'

const SEEDS = 20

test('sinks on a shared log skip no record, and store each once with positions, while they and the database fail', async () => {
  const { failed, counts } = await runSeeds({ from: 1, seeds: SEEDS, only: 'sinks/shared' }, (seed, counts, trace) =>
    new SharedSinkStory(seed, counts, trace).run(),
  )
  expect(failed).toEqual([])
  if (hasEnoughSeeds(counts, SEEDS)) expect([...counts.faults.keys()]).toEqual(expect.arrayContaining(EFFECTS))
})
