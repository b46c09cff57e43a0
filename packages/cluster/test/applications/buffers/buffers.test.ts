import { expect, test } from 'vitest'
import { runSeeds } from '../../../../core/test/simulation/run-seeds.js'
import { maybeSecured, runStory } from '../../world/run-story.js'
import { BufferStory } from './buffer-story.js'

test('buffers lose nothing, stay bounded and empty again, while the applications and the nodes fail', {
  tags: 'deep',
}, async () => {
  const usual = { from: 1, seeds: 12, only: 'applications/buffers' }
  const { failed } = await runSeeds(usual, async (seed, counts, trace) => {
    await runStory((say) => maybeSecured(seed, new BufferStory(seed, say)), counts, trace)
  })
  expect(failed).toEqual([])
})
