import { expect, test } from 'vitest'
import { hasEnoughSeeds, newCounts, runSeeds } from '../../../../core/test/simulation/run-seeds.js'
import { maybeSecured, runStory } from '../../world/run-story.js'
import { QueueStory } from './queue-story.js'

const SEEDS = 12

test('a queue on a cluster loses no job, and repeats none of a sound worker, while applications and nodes fail', async () => {
  const usual = { from: 1, seeds: SEEDS, only: 'queues/seeds' }
  const { failed, counts } = await runSeeds(usual, async (seed, counts, trace) => {
    await runStory((say) => maybeSecured(seed, new QueueStory(seed, say)), counts, trace)
  })
  expect(failed).toEqual([])
  if (hasEnoughSeeds(counts, SEEDS)) expect(counts.faults.get('(trimmed queues)')).toBeGreaterThan(0)
})

test.each([851396300, 423108317])(
  "an add that the leader's full disk refuses leaves no job, and the queue accepts adds again (seed %i)",
  async (seed) => {
    const counts = newCounts()
    const storyOf = (say: (line: string) => void): QueueStory =>
      Object.assign(new QueueStory(seed, say), { startsWithFullDisk: true })
    await runStory((say) => maybeSecured(seed, storyOf(say)), counts, undefined)
    expect(counts.faults.get('(refused adds)')).toBeGreaterThan(0)
  },
)
