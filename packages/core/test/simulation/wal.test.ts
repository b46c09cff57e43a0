import { expect, it } from 'vitest'
import { hasEnoughSeeds, runSeeds } from './run-seeds.js'
import { walOnce } from './wal-story.js'

const SEEDS = 40

it('partitions that share a write-ahead log keep every guarantee, for any seed', async () => {
  const { failed, counts } = await runSeeds({ from: 1, seeds: SEEDS, only: 'simulation/wal' }, walOnce)
  expect(failed).toEqual([])
  if (!hasEnoughSeeds(counts, SEEDS)) return
  expect([...counts.faults.keys()]).toEqual(expect.arrayContaining(['page dropped', 'replay needed']))
})
