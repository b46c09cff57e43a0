import { expect, test } from 'vitest'
import { hasEnoughSeeds, runSeeds } from '../../../core/test/simulation/run-seeds.js'
import { StageStory } from './stage-story.js'

const SEEDS = 60
const EFFECTS = [
  'failed by a verdict',
  'failed by the crash guard',
  'uncommitted failure repeated by a verdict',
  'death before a late verdict',
  'death without a culprit',
  'death in an innocent call',
  'handled after a death',
  'dead letter after a death',
  'partition moved',
]

test('a record that ends threads gets its attempts within a bound of deaths, and no other record is blamed', async () => {
  const usual = { from: 1, seeds: SEEDS, only: 'simulation/stage' }
  const { failed, counts } = await runSeeds(usual, (seed, counts, trace) => new StageStory(seed, counts, trace).run())
  expect(failed).toEqual([])
  if (hasEnoughSeeds(counts, SEEDS)) expect([...counts.faults.keys()]).toEqual(expect.arrayContaining(EFFECTS))
})
