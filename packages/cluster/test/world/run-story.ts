import type { runSeeds } from '../../../core/test/simulation/run-seeds.js'
import type { World } from './world.js'

type Trace = (line: string) => void
type Counts = Parameters<Parameters<typeof runSeeds>[1]>[1]

const LINES_MAX = 200

/** One seed in five runs on a cluster that has a secret from its start. */
export function maybeSecured<Story extends { world: World }>(seed: number, story: Story): Story {
  if (seed % 5 === 4) story.world.useSecret()
  return story
}

/** Runs one seed's story, and adds its statistics to `counts`. Without `trace`, the error of a failed story quotes its first events. */
export async function runStory<
  Story extends { world: World; counts: Iterable<[string, number]>; run(): Promise<void> },
>(make: (trace: Trace) => Story, counts: Counts, trace: Trace | undefined): Promise<Story> {
  const lines: string[] = []
  const story = make(trace ?? ((line) => lines.push(line)))
  try {
    await story.run()
    return story
  } catch (error) {
    if (trace !== undefined) throw error
    // Replies to clients and operators are indented, and are shown only when this seed runs alone.
    const events = lines.filter((line) => !/^\S+ {2}/.test(line))
    throw new Error(events.slice(0, LINES_MAX).join('\n'), { cause: error })
  } finally {
    counts.actions += story.world.events
    for (const [what, count] of story.counts) counts.faults.set(what, (counts.faults.get(what) ?? 0) + count)
  }
}
