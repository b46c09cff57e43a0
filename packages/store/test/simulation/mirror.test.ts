import { expect, test } from 'vitest'
import { hasEnoughSeeds, newCounts, runSeeds } from '../../../core/test/simulation/run-seeds.js'
import { runStory, runVanishingStory } from '../mirror/story.js'

test('every commit restores to a consistent cut that includes all data reported as stored', {
  tags: 'deep',
}, async () => {
  const { failed, counts } = await runSeeds({ from: 1, seeds: 8, only: 'simulation/mirror' }, runStory)
  expect(failed).toEqual([])
  if (!hasEnoughSeeds(counts, 8)) return
  expect(counts.recoveries).toBeGreaterThan(counts.seeds * 3)
  expect(counts.faults.get('records lost with the power')).toBeGreaterThan(0)
})

test('after objects are lost, stored() resolves only once the bucket is restorable again', {
  tags: 'deep',
}, async () => {
  const { failed, counts } = await runSeeds({ from: 1, seeds: 4, only: 'simulation/mirror' }, runVanishingStory)
  expect(failed).toEqual([])
  if (hasEnoughSeeds(counts, 4)) expect(counts.faults.get('object lost')).toBeGreaterThan(0)
})

test.each([10, 38])(
  'moving a tail to a pack skips a lost object and leaves it to be repaired (seed %i)',
  async (seed) => {
    const counts = newCounts()
    await runVanishingStory(seed, counts)
    expect(counts.faults.get('object lost')).toBeGreaterThan(0)
  },
)

test.each([1180, 1189])(
  'a partition that a power failure truncated below its first offset waits for recovery (seed %i)',
  async (seed) => {
    const counts = newCounts()
    await runStory(seed, counts)
    expect(counts.faults.get('power failure')).toBeGreaterThan(0)
  },
)
