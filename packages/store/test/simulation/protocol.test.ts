import { expect, test } from 'vitest'
import { runSeeds } from '../../../core/test/simulation/run-seeds.js'
import { ProtocolStory } from './protocol-story.js'

test('hosts that crash, pause and take over from each other keep one history, and leave no orphans', async () => {
  const { failed } = await runSeeds(
    { from: 1, seeds: 20, only: 'simulation/protocol' },
    async (seed, counts, trace) => {
      const story = new ProtocolStory(seed, trace)
      try {
        await story.run()
      } finally {
        counts.actions += story.commits
        for (const [what, count] of story.counts) counts.faults.set(what, (counts.faults.get(what) ?? 0) + count)
      }
    },
  )
  expect(failed).toEqual([])
})

test.each([
  ['the next writer', 338_826_677],
  ['a writer in between', 184_415_402],
])('a fence that %s drops stays for a whole grace period', async (_, seed) => {
  await expect(new ProtocolStory(seed).run()).resolves.toBeUndefined()
})
