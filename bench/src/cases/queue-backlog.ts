import { join } from 'node:path'
import { atMost, figureOf } from '../figure.js'
import { type Settings, scaled } from '../settings.js'
import type { BacklogSteps } from '../workers/backlog-process.js'
import { startSteps } from '../workers/steps.js'
import type { Case } from './case.js'

const JOBS = 1_000_000
/** The baseline shows what a takeover costs without a backlog. */
const JOBS_FEW = 1000
const MEGABYTE = 1e6
const FIGURES = [
  { name: 'start', unit: 'ms', target: atMost(3000) },
  { name: 'retained', unit: 'MB', target: atMost(150) },
  { name: 'resident', unit: 'MB' },
] as const

type Samples = Record<(typeof FIGURES)[number]['name'], number[]>

/**
 * Kills the owner of a shared log again and again. `resident` is how much each successor's process has grown when its first job starts, with its
 * new threads and its garbage. `retained` is what the queue keeps, which a plain open of the same log then shows.
 */
async function measure(settings: Settings, jobs: number): Promise<Samples> {
  const directory = join(settings.directory, `backlog-${jobs}`)
  const start = (mode: 'shared' | 'plain') => startSteps<BacklogSteps>('./backlog-process.js', [directory, mode])
  const samples: Samples = { start: [], retained: [], resident: [] }
  let owner = await start('shared')
  try {
    if ((await owner.run('add', jobs)) !== jobs) throw new Error(`the queue does not have ${jobs} waiting jobs`)
    for (let round = 0; round < settings.rounds; round++) {
      const [ending, next] = [owner, await start('shared')]
      const before = await next.run('residentBytes')
      const startMs = performance.now()
      owner = next
      await ending.kill()
      await next.run('work')
      samples.start.push(performance.now() - startMs)
      samples.resident.push(((await next.run('residentBytes')) - before) / MEGABYTE)
    }
    await owner.kill()
    owner = await start('plain')
    const before = await owner.run('retainedBytes')
    await owner.run('work')
    samples.retained.push(((await owner.run('retainedBytes')) - before) / MEGABYTE)
    return samples
  } finally {
    await owner.kill()
  }
}

export const queueBacklog: Case = {
  name: 'queue-backlog',
  about: "a shared log's takeover with a million waiting jobs: the time until one starts, and the queue's memory",
  isOptional: true,
  async run(settings) {
    const few = await measure(settings, JOBS_FEW)
    const many = await measure(settings, scaled(settings, JOBS, 2 * JOBS_FEW))
    return FIGURES.map(({ name, ...figure }) =>
      figureOf({
        ...figure,
        name: `queue-backlog/${name}`,
        against: `${JOBS_FEW} jobs`,
        on: 'value',
        values: many[name],
        baselines: few[name],
      }),
    )
  },
}
