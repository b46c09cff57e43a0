import { expect, test } from 'vitest'
import { withTestKit } from '#actors/index.js'
import { hasEnoughSeeds, runSeeds } from '../../../core/test/simulation/run-seeds.js'
import { collectWarnings } from '../transaction/support.js'
import { BatchStory } from './batch-story.js'

const SEEDS = 40
const EFFECTS = ['transformBatch', 'eachBatch', 'positions', 'workBatch'].flatMap((form) => [
  `${form} has given up a bad record`,
  `${form} has outlasted an outage`,
])

test('batches give up only their bad records, and keep their order, through outages, rebalances and crashes', async () => {
  collectWarnings()
  const usual = { from: 1, seeds: SEEDS, only: 'simulation/batches' }
  const { failed, counts } = await runSeeds(usual, (seed, counts, trace) =>
    withTestKit((kit) => new BatchStory(kit, counts, trace).run(), { seed }),
  )
  expect(failed).toEqual([])
  if (hasEnoughSeeds(counts, SEEDS)) expect([...counts.faults.keys()]).toEqual(expect.arrayContaining(EFFECTS))
})
