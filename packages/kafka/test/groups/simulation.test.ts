import { expect, test } from 'vitest'
import { hasEnoughSeeds, runSeeds } from '../../../core/test/simulation/run-seeds.js'
import { GroupStory } from './group-story.js'

test('even with injected faults, each partition has one owner, and only that owner can commit', async () => {
  const { failed, counts } = await runSeeds({ from: 1, seeds: 24, only: 'groups/simulation' }, async (seed, counts) => {
    const story = new GroupStory(seed)
    try {
      await story.run()
    } finally {
      counts.actions += story.commits
      for (const [what, count] of story.counts) counts.faults.set(what, (counts.faults.get(what) ?? 0) + count)
    }
  })
  expect(failed).toEqual([])
  if (hasEnoughSeeds(counts, 1)) expect(counts.actions).toBeGreaterThan(0)
})
