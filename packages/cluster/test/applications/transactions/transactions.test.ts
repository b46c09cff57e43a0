import { describe, expect, it } from 'vitest'
import { runSeeds } from '../../../../core/test/simulation/run-seeds.js'
import { maybeSecured, runStory } from '../../world/run-story.js'
import { TransactionStory } from './transaction-story.js'

describe('transactions and a stage on a cluster, while the applications and the nodes fail', () => {
  it('keep their rules', async () => {
    const usual = { from: 1, seeds: 12, only: 'applications/transactions' }
    const { failed } = await runSeeds(usual, async (seed, counts, trace) => {
      await runStory((say) => maybeSecured(seed, new TransactionStory(seed, say)), counts, trace)
    })
    expect(failed).toEqual([])
  })
})
