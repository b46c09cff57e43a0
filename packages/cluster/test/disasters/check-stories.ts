import { expect } from 'vitest'
import { hasEnoughSeeds, runSeeds } from '../../../core/test/simulation/run-seeds.js'
import { runStory } from '../world/run-story.js'

type StoryClass = new (seed: number, say: (line: string) => void) => ReturnType<Parameters<typeof runStory>[0]>

/** Asserts that no seed fails, and that a run of at least `seeds` seeds covers each case listed below. */
export async function checkStories(Story: StoryClass, only: string, seeds: number): Promise<void> {
  const { failed, counts } = await runSeeds({ from: 1, seeds, only }, async (seed, counts, trace) => {
    await runStory((say) => new Story(seed, say), counts, trace)
  })
  expect(failed).toEqual([])
  if (!hasEnoughSeeds(counts, seeds)) return
  for (const what of [
    '(stories that lost records)',
    '(stories with cold segments)',
    '(records unscheduled)',
    '(read models rewound)',
    '(truncations detected)',
  ])
    expect(counts.faults.get(what), what).toBeGreaterThan(0)
}

export async function linesOf(Story: StoryClass, seed: number): Promise<string[]> {
  const lines: string[] = []
  await new Story(seed, (line) => lines.push(line)).run()
  return lines
}
