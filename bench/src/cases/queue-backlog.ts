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

/** Kills the owner of a shared log again and again. Each successor's growth includes the files and threads that an owner opens. */
async function takeOver(settings: Settings, jobs: number): Promise<{ ms: number[]; megabytes: number[] }> {
  const start = () => startSteps<BacklogSteps>('./backlog-process.js', [join(settings.directory, `backlog-${jobs}`)])
  const samples = { ms: [] as number[], megabytes: [] as number[] }
  let owner = await start()
  try {
    if ((await owner.run('add', jobs)) !== jobs) throw new Error(`the queue does not have ${jobs} waiting jobs`)
    for (let round = 0; round < settings.rounds; round++) {
      const [ending, next] = [owner, await start()]
      const before = await next.run('residentBytes')
      const startMs = performance.now()
      owner = next
      await ending.kill()
      await next.run('work')
      samples.ms.push(performance.now() - startMs)
      samples.megabytes.push(((await next.run('residentBytes')) - before) / MEGABYTE)
    }
    return samples
  } finally {
    await owner.kill()
  }
}

export const queueBacklog: Case = {
  name: 'queue-backlog',
  about: "a shared log's takeover with a million waiting jobs: the time until one starts, and the new owner's memory",
  isOptional: true,
  async run(settings) {
    const few = await takeOver(settings, JOBS_FEW)
    const many = await takeOver(settings, scaled(settings, JOBS, 2 * JOBS_FEW))
    const common = { against: `${JOBS_FEW} jobs`, on: 'value' } as const
    return [
      figureOf({
        ...common,
        name: 'queue-backlog/start',
        unit: 'ms',
        values: many.ms,
        baselines: few.ms,
        target: atMost(3000),
      }),
      figureOf({
        ...common,
        name: 'queue-backlog/memory',
        unit: 'MB',
        values: many.megabytes,
        baselines: few.megabytes,
        target: atMost(150),
      }),
    ]
  },
}
