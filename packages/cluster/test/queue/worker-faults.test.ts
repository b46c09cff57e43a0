import { expect, test } from 'vitest'
import { runSeeds } from '../../../core/test/simulation/run-seeds.js'
import { below, type Random, randomOf } from '../../../core/test/support/random.js'
import { inKit, onCluster, onPlainLog, onSharedLog, type Stoppable } from './stages.js'
import { WorkerStory } from './worker-story.js'

async function check(seeds: number, story: (seed: number, random: Random) => Promise<void>): Promise<void> {
  const { failed } = await runSeeds({ from: 1, seeds, only: 'queue/worker-faults' }, (seed) =>
    story(seed, randomOf(seed)),
  )
  expect(failed).toEqual([])
}

/** A cluster takes several times as long to simulate. */
const amongProcesses = (seed: number, random: Random, tell: (story: WorkerStory<Stoppable>) => Promise<void>) =>
  (seed % 4 === 0 ? onCluster : onSharedLog)((stage) => tell(new WorkerStory(stage, random)))

test('several crashing jobs in the only process fail, and no healthy one', () =>
  check(6, (seed, random) =>
    (seed % 3 === 0 ? onPlainLog : inKit)((stage) => new WorkerStory(stage, random).withBadJobs('crash', 0)),
  ))

const crashAmongProcesses = (seed: number, random: Random) =>
  amongProcesses(seed, random, (story) => story.withBadJobs('crash', 1 + below(random, 3)))

test('several crashing jobs among processes fail, and no healthy one', () => check(4, crashAmongProcesses))

test("a worker asks for the next suspect if the last one's turn ends between two takes", () =>
  crashAmongProcesses(265329029, randomOf(265329029)))

test('jobs that block their threads for good time out, and their neighbours lose no attempt', () =>
  check(3, (seed, random) => amongProcesses(seed, random, (story) => story.withBadJobs('block', 1 + below(random, 2)))))

test('the jobs that a blocked thread has not started go to an idle worker each time', () =>
  check(4, (seed, random) => amongProcesses(seed, random, (story) => story.withBlockedApplication())))

test('threads that are always slow still start their jobs', () =>
  check(3, (seed, random) => amongProcesses(seed, random, (story) => story.withSlowThreads())))
