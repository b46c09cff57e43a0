import { expect, test } from 'vitest'
import { runSeeds } from '../../../core/test/simulation/run-seeds.js'
import { runStory } from '../world/run-story.js'
import { ClusterStory } from './cluster-story.js'

test('after an adoption or a rescue, no group skips a record and no scheduled record is lost or doubled', {
  timeout: 0,
}, async () => {
  const { failed, counts } = await runSeeds(
    { from: 1, seeds: 8, only: 'disasters/cluster' },
    async (seed, counts, trace) => {
      await runStory((say) => new ClusterStory(seed, say), counts, trace)
    },
  )
  expect(failed).toEqual([])
  if (counts.seeds < 8) return
  for (const what of [
    '(stories that lost records)',
    '(stories with cold segments)',
    '(records unscheduled)',
    '(read models rewound)',
    '(truncations detected)',
  ])
    expect(counts.faults.get(what), what).toBeGreaterThan(0)
})

test('a seed tells the same story each time', async () => {
  const linesOf = async (): Promise<string[]> => {
    const lines: string[] = []
    await new ClusterStory(5, (line) => lines.push(line)).run()
    return lines
  }
  expect(await linesOf()).toEqual(await linesOf())
})
