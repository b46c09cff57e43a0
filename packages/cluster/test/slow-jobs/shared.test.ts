import { expect, test } from 'vitest'
import { runSeeds } from '../../../core/test/simulation/run-seeds.js'
import { onSharedLog } from './stages.js'
import { FAULTS, type Fault, Story } from './story.js'

const COMMON: Fault[] = ['a rolling deploy', 'a kill', 'a record that crashes its worker', 'a pause of everything']

for (const fault of Object.keys(FAULTS) as Fault[]) {
  test(`slow jobs on a shared log get through ${fault}`, { tags: COMMON.includes(fault) ? [] : 'deep' }, async () => {
    const { failed } = await runSeeds({ from: 1, seeds: 1, only: 'slow-jobs/shared' }, (seed, _counts, trace) =>
      onSharedLog(seed, (stage) => new Story(stage, trace).tell(fault)),
    )
    expect(failed).toEqual([])
  })
}

test('a partition whose slow jobs overlap moves when they have ended', async () => {
  let story!: Story
  await onSharedLog(62, (stage) => {
    story = new Story(stage)
    return story.tell('a kill')
  })
  const [slow, held] = [story.jobs[30], story.jobs[42]]
  expect(held.partition).toBe(slow.partition)
  expect(held.runs[0].worker).not.toBe(slow.runs[0].worker)
  expect(held.runs[0].startMs - slow.runs[0].endMs!).toBeLessThan(100)
})
