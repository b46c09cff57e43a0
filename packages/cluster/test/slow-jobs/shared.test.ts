import { expect, test } from 'vitest'
import { runSeeds } from '../../../core/test/simulation/run-seeds.js'
import { onSharedLog } from './stages.js'
import { FAULTS, type Fault, Story } from './story.js'

const SEED_OF_HALT = 96

for (const fault of Object.keys(FAULTS) as Fault[]) {
  test(`slow jobs on a shared log get through ${fault}`, async () => {
    const { failed } = await runSeeds({ from: 1, seeds: 1, only: 'slow-jobs/shared' }, (seed, _counts, trace) =>
      onSharedLog(seed, (stage) => new Story(stage, trace).tell(fault)),
    )
    expect(failed).toEqual([])
  })
}

test('the jobs behind a crashing record wait only briefly for a slow job of the worker that gives it up', () =>
  onSharedLog(931442439, (stage) => new Story(stage).tell('a record that crashes its worker')))

test('a partition whose slow jobs overlap moves when they have ended', async () => {
  // Few seeds reach such a halt, and any change of the protocol shifts them. So it goes on from the last one that did.
  for (let seed = SEED_OF_HALT; seed < SEED_OF_HALT + 200; seed++) {
    let story!: Story
    await onSharedLog(seed, (stage) => {
      story = new Story(stage)
      return story.tell('a kill')
    })
    const isMovedAfterSlowJob = ({ partition, run }: Story['halted'][number]): boolean =>
      story.jobs.some(({ partition: own, ms, runs: [slow] }) => {
        const gapMs = run.startMs - slow.endMs!
        return own === partition && ms > 1000 && slow.worker !== run.worker && gapMs >= 0 && gapMs < 100
      })
    if (story.halted.some(isMovedAfterSlowJob)) return
  }
  expect.unreachable('no held job has started in another worker as soon as the slow one had ended')
})
