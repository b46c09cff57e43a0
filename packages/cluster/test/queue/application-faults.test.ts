import { expect, test } from 'vitest'
import { runSeeds } from '../../../core/test/simulation/run-seeds.js'
import { randomOf } from '../../../core/test/support/random.js'
import { ApplicationStory } from './application-story.js'
import { inKit, onCluster, onPlainLog, onSharedLog, type Play, type Stage } from './stages.js'

const WRITES = ['page', 'add', 'transaction', 'append', 'schedule', 'save'] as const

/** The seeds take turns among the stages, of which each comes with its number of processes. */
async function check(
  stages: [Play<Stage>, number][],
  tell: (story: ApplicationStory, processes: number, play: Play<Stage>) => Promise<void>,
): Promise<void> {
  const { failed } = await runSeeds({ from: 1, seeds: stages.length, only: 'queue/application-faults' }, (seed) => {
    const [play, processes] = stages[(seed - 1) % stages.length]
    return play((stage) => tell(new ApplicationStory(stage, randomOf(seed)), processes, play))
  })
  expect(failed).toEqual([])
}

const ONE_HOST: [Play<Stage>, number][] = [
  [onSharedLog, 2],
  [onPlainLog, 1],
]

test('no job fails for a full disk, and those that need no room go on', () =>
  check(ONE_HOST, (story, processes) => story.withFullDisk(processes, 30_000, [...WRITES], 0)))

test('dead letters and hooks wait for room', () =>
  check(ONE_HOST, (story, processes) => story.withFullDisk(processes, 30_000, [], 12)))

test('no job fails for the full disks of a cluster', () =>
  check([[onCluster, 2]], (story, processes) => story.withFullDisk(processes, 15_000, ['page', 'add'], 0)))

test('kills during a long job hold up no other job', () =>
  check([[onSharedLog, 1]], (story) => story.withKillsDuringLongJob(false)))

test('a job of hours is done after several kills', () =>
  check([[inKit, 1]], (story) => story.withKillsDuringLongJob(true)))

test('a suspect stops no worker that has a long job', () =>
  check([[onSharedLog, 3]], (story, processes) => story.withSuspectAmongLongJobs(processes)))

test('healthy jobs survive a hook that crashes', () =>
  check([[onSharedLog, 1]], (story, processes) => story.withCrashingHook(processes)))

test('a job that awaits another queue survives a job that crashes', () =>
  check([[onSharedLog, 1]], (story, processes) => story.withCrashingBook(processes)))
