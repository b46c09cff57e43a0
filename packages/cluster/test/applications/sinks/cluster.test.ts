import { expect, test } from 'vitest'
import { hasEnoughSeeds, newCounts, runSeeds } from '../../../../core/test/simulation/run-seeds.js'
import { maybeSecured, runStory } from '../../world/run-story.js'
import { SinkStory } from './cluster-story.js'
import { EFFECTS } from './sinks.js'

const SEEDS = 20

test('sinks on a cluster skip no record, and store each once with positions, while they, the nodes and the database fail', async () => {
  const usual = { from: 1, seeds: SEEDS, only: 'sinks/cluster' }
  const { failed, counts } = await runSeeds(usual, async (seed, counts, trace) => {
    await runStory((say) => maybeSecured(seed, new SinkStory(seed, say)), counts, trace)
  })
  expect(failed).toEqual([])
  if (hasEnoughSeeds(counts, SEEDS)) expect([...counts.faults.keys()]).toEqual(expect.arrayContaining(EFFECTS))
})

test('the stories find records that are stored twice if the database does not compare the previous positions', async () => {
  const searching = async (): Promise<void> => {
    for (let seed = 1; seed <= 5 * SEEDS; seed++)
      await runStory(
        (say) => new SinkStory(seed, say, { positions: 'unchecked' }),
        newCounts(),
        () => {},
      )
  }
  await expect(searching()).rejects.toThrow('is stored twice')
})

test('a story with sinks is the same on every run of its seed', async () => {
  const linesOf = async (): Promise<string[]> => {
    const lines: string[] = []
    await new SinkStory(2, (line) => lines.push(line)).run()
    return lines
  }
  expect(await linesOf()).toEqual(await linesOf())
})
