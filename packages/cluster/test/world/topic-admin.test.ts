import { expect, test } from 'vitest'
import { runSeeds } from '../../../core/test/simulation/run-seeds.js'
import { TopicAdminStory } from './topic-admin-story.js'

test('a topic keeps its records through trims, compaction, deletion and recreation while nodes fail', async () => {
  const { failed } = await runSeeds({ from: 1, seeds: 6, only: 'topic-admin' }, async (seed, counts, trace) => {
    const story = new TopicAdminStory(seed, trace)
    try {
      await story.run()
    } finally {
      counts.actions += story.world.events
      for (const [what, count] of story.counts) counts.faults.set(what, (counts.faults.get(what) ?? 0) + count)
    }
  })
  expect(failed).toEqual([])
})
