import { expect, test } from 'vitest'
import { hasEnoughSeeds, newCounts, runSeeds } from '../../../core/test/simulation/run-seeds.js'
import { CallsStory } from './calls-story.js'

const SEEDS = 25
const CASES = [
  ...['answered', 'told', 'aborted', 'ASK_TIMEOUT', 'MAILBOX_FULL', 'ACTOR_FAILED'],
  ...['ask dropped', 'handler aborted', 'buffer moved', 'thread killed'],
]

test('cancellable, waiting and moved messages are handled at most once, in order and intact, and every ask settles', async () => {
  const { failed, counts } = await runSeeds({ from: 1, seeds: SEEDS, only: 'calls-random' }, (seed, counts) =>
    new CallsStory(seed, counts).run(),
  )
  expect(failed).toEqual([])
  if (hasEnoughSeeds(counts, SEEDS)) expect([...counts.faults.keys()]).toEqual(expect.arrayContaining(CASES))
})

test('a routee that has refused a message as stopped takes messages again', async () => {
  await expect(new CallsStory(491676676, newCounts()).run()).resolves.toBeUndefined()
})
