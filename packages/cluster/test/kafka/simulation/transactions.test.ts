import { expect, test } from 'vitest'
import { hasEnoughSeeds, runSeeds } from '../../../../core/test/simulation/run-seeds.js'
import { runStory } from '../../world/run-story.js'
import { KafkaTransactionsStory } from './kafka-story.js'

test("Kafka's transactions are atomic, and a stage copies each record once, under random faults", async () => {
  const { failed, counts } = await runSeeds(
    { from: 1, seeds: 5, only: 'kafka/simulation/transactions' },
    async (seed, counts, trace) => {
      await runStory((say) => new KafkaTransactionsStory(seed, say), counts, trace)
    },
  )
  expect(failed).toEqual([])
  if (!hasEnoughSeeds(counts, 5)) return
  for (const outcome of ['committed', 'aborted'])
    for (const how of ['with', 'without'])
      expect(counts.faults.get(`(transactions ${outcome} ${how} KIP-890)`)).toBeGreaterThan(0)
  expect(counts.faults.get('(commits of the stage)')).toBeGreaterThan(0)
})

test('a batch that is repeated after many later ones is stored once, and acknowledged without its offset', async () => {
  await expect(new KafkaTransactionsStory(184_415_346).run()).resolves.toBeUndefined()
})
