import { figureOf } from '../figure.js'
import { QUEUES } from '../queues/compare.js'
import { preparePlace } from '../queues/place.js'
import { formatMarkdownTable, formatNumber, formatRatioCell } from '../report.js'
import { scaled } from '../settings.js'
import type { Cost, QueueSteps } from '../workers/queue-process.js'
import { type StepProcess, startSteps } from '../workers/steps.js'
import type { Case } from './case.js'

const NAME = 'first-jobs'
const JOBS = 1000
const WARM_UP_JOBS = 20_000
const ENGINES = ['walrus-queue', 'better-sqlite3-ids'] as const
const PHASES = { start: 'start and open the queue', first: 'the first 1,000 jobs', warm: '1,000 jobs when warm' }
const FIELDS = { ms: 'ms', cpuMs: 'CPU ms' }

type Phase = keyof typeof PHASES
type Engine = (typeof ENGINES)[number]

export const firstJobs: Case = {
  name: NAME,
  about: "the time and CPU time of a new process's first thousand jobs, against better-sqlite3 and a warm process",
  isOptional: true,
  async run(settings) {
    const processes: StepProcess<QueueSteps>[] = []
    async function start(engine: Engine): Promise<StepProcess<QueueSteps>> {
      const { place } = await preparePlace(settings, engine, `${NAME}-${processes.length}`)
      processes.push(await startSteps('./queue-process.js', [engine, JSON.stringify(place), '0', '1']))
      return processes.at(-1)!
    }
    const rounds = ENGINES.map((): Record<Phase, Cost>[] => [])
    try {
      const warm = [await start(ENGINES[0]), await start(ENGINES[1])]
      await Promise.all(warm.map(({ run }) => run('costOfJobs', scaled(settings, WARM_UP_JOBS))))
      for (let round = 0; round < settings.rounds; round++)
        for (const [index, engine] of ENGINES.entries()) {
          const fresh = await start(engine)
          const costs = { start: await fresh.run('costSoFar'), first: await fresh.run('costOfJobs', JOBS) }
          await fresh.kill()
          rounds[index].push({ ...costs, warm: await warm[index].run('costOfJobs', JOBS) })
        }
    } finally {
      await Promise.all(processes.map(({ kill }) => kill()))
    }
    const rows = (Object.keys(PHASES) as Phase[]).map((phase) => ({
      title: PHASES[phase],
      figures: (Object.keys(FIELDS) as (keyof Cost)[]).map((field) => {
        const [values, baselines] = rounds.map((costs) => costs.map((cost) => cost[phase][field]))
        const against = QUEUES[ENGINES[1]]
        return figureOf({ name: `${NAME}/${phase}-${field}`, unit: FIELDS[field], against, values, baselines })
      }),
    }))
    const table = formatMarkdownTable(
      [
        'one caller',
        ...Object.values(FIELDS).flatMap((unit) => [`Walrus, ${unit}`, `SQLite, ${unit}`, 'Walrus / SQLite']),
      ],
      rows.map(({ title, figures }) => [
        title,
        ...figures.flatMap((one) => [formatNumber(one.value), formatNumber(one.baseline!), formatRatioCell(one)]),
      ]),
    )
    settings.progress(`\n${table}`)
    return rows.flatMap(({ figures }) => figures)
  },
}
