import { expect, test } from 'vitest'
import { runSeeds } from '../../../core/test/simulation/run-seeds.js'
import { runStory } from '../world/run-story.js'
import { HostStory } from './host-story.js'

test('after takeovers, restores and power failures, no group skips a record and no scheduled record is lost or doubled', {
  timeout: 0,
}, async () => {
  const { failed, counts } = await runSeeds(
    { from: 1, seeds: 12, only: 'disasters/host' },
    async (seed, counts, trace) => {
      await runStory((say) => new HostStory(seed, say), counts, trace)
    },
  )
  expect(failed).toEqual([])
  if (counts.seeds < 12) return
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
    await new HostStory(4, (line) => lines.push(line)).run()
    return lines
  }
  expect(await linesOf()).toEqual(await linesOf())
})
