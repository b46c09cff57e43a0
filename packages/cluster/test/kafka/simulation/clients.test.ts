import { expect, test } from 'vitest'
import { hasEnoughSeeds, runSeeds } from '../../../../core/test/simulation/run-seeds.js'
import { runStory } from '../../world/run-story.js'
import { KafkaStory } from './kafka-story.js'

test('Kafka clients lose no acknowledged record, and their groups consume every record, under random faults', async () => {
  const { failed, counts } = await runSeeds(
    { from: 1, seeds: 20, only: 'kafka/simulation' },
    async (seed, counts, trace) => {
      await runStory((say) => new KafkaStory(seed, say), counts, trace)
    },
  )
  expect(failed).toEqual([])
  if (!hasEnoughSeeds(counts, 20)) return
  for (const what of [
    '(batches acknowledged in a retry)',
    '(epoch raised)',
    '(commits)',
    '(topics recreated)',
    '(partitions of restarted static members)',
  ])
    expect(counts.faults.get(what), what).toBeGreaterThan(0)
})

test('groups skip no records while their committed records are trimmed', async () => {
  const { failed, counts } = await runSeeds(
    { from: 1, seeds: 10, only: 'kafka/simulation' },
    async (seed, counts, trace) => {
      await runStory((say) => new KafkaStory(seed, say, { hasTrims: true }), counts, trace)
    },
  )
  expect(failed).toEqual([])
  if (hasEnoughSeeds(counts, 10)) expect(counts.faults.get('(trims)')).toBeGreaterThan(0)
})

test('the same seed produces the same trace', async () => {
  const linesOf = async (): Promise<string[]> => {
    const lines: string[] = []
    await new KafkaStory(4, (line) => lines.push(line)).run()
    return lines
  }
  expect(await linesOf()).toEqual(await linesOf())
})
