import { atLeast, type Figure, figureOf, median } from '../figure.js'
import type { Child } from '../peers/run/child.js'
import type { JobEngineName, JobOptions } from '../queues/job-engines.js'
import { preparePlace } from '../queues/place.js'
import { formatMarkdownTable, formatNumber, formatRatioCell } from '../report.js'
import { runRounds, type Samples } from '../rounds.js'
import { type Settings, scaled } from '../settings.js'
import type { JobSteps } from '../workers/jobs-process.js'
import { type StepProcess, startSteps } from '../workers/steps.js'
import type { Case } from './case.js'

/** Handling the jobs takes several times as long as adding them. These windows keep the case within four minutes. */
const ADD_MS = { single: 500, bulk: 500, backlog: 300 }
const STEADY_MS = 1500
const WINDOW_MS_MIN = 100
const AIM = atLeast(10)

const CONTENDERS: Record<string, { title: string; engine: JobEngineName } & JobOptions> = {
  walrus: { title: 'Walrus', engine: 'walrus' },
  limits: { title: 'Walrus with limits', engine: 'walrus', hasLimits: true },
  bullmq: { title: 'BullMQ', engine: 'bullmq' },
  batched: { title: 'Walrus with limits, batched', engine: 'walrus', hasLimits: true, isBatched: true },
  'pg-boss': { title: 'pg-boss', engine: 'pg-boss' },
  'pg-boss-limits': { title: 'pg-boss with limits', engine: 'pg-boss', hasLimits: true },
}
const PAIRS = [
  ['walrus', 'bullmq'],
  ['limits', 'bullmq'],
  ['walrus', 'pg-boss'],
  ['limits', 'pg-boss-limits'],
  ['batched', 'pg-boss-limits'],
]
const RATES = ['single', 'bulk', 'backlog'] as const
const QUANTILES = { p50: 0.5, p99: 0.99 }

type Processes = Map<string, StepProcess<JobSteps>>

/** Returns each column's samples. A percentile has one sample, over the jobs of all rounds. */
async function measure(settings: Settings, processes: Processes): Promise<Record<string, Samples>> {
  const columns: Record<string, Samples> = {}
  const inRounds = (column: string, step: (child: StepProcess<JobSteps>) => Promise<number>): Promise<Samples> => {
    const members = [...processes].map(([name, child]) => ({ name, warmBytes: 0, run: () => step(child) }))
    return runRounds(settings, `jobs/${column}`, members)
  }
  const windowOf = (ms: number): number => scaled(settings, ms, WINDOW_MS_MIN)
  // Warm the JIT.
  for (const { run } of processes.values()) for (const step of RATES) await run(step, windowOf(ADD_MS[step]))
  for (const step of RATES) columns[step] = await inRounds(step, ({ run }) => run(step, windowOf(ADD_MS[step])))
  await inRounds('steady', ({ run }) => run('steady', windowOf(STEADY_MS)))
  for (const [column, share] of Object.entries(QUANTILES)) {
    columns[column] = {}
    for (const [name, { run }] of processes) columns[column][name] = [await run('latencyMs', share)]
  }
  return columns
}

function figuresOf(columns: Record<string, Samples>, [ours, peer]: string[]): Figure[] {
  return Object.entries(columns).map(([column, samples]) =>
    figureOf({
      name: `jobs/${column}-${ours}-${peer}`,
      unit: column in QUANTILES ? 'ms' : 'jobs/s',
      against: CONTENDERS[peer].title,
      values: samples[ours],
      baselines: samples[peer],
      ...(CONTENDERS[ours].hasLimits && !(column in QUANTILES) && { target: AIM }),
    }),
  )
}

/** The tables of docs/internals/benchmarks-features.md. */
function formatMarkdown(columns: Record<string, Samples>): string {
  const table = (heading: string, rows: string[][]): string =>
    formatMarkdownTable([heading, 'single adds', 'bulk adds', 'backlog', 'append to start, p50', 'p99'], rows)
  const values = Object.entries(CONTENDERS).map(([name, { title }]) => [
    title,
    ...Object.entries(columns).map(
      ([column, samples]) => `${formatNumber(median(samples[name]))}${column in QUANTILES ? ' ms' : ''}`,
    ),
  ])
  const ratios = PAIRS.map((pair) => [
    pair.map((name) => CONTENDERS[name].title).join(' / '),
    ...figuresOf(columns, pair).map(formatRatioCell),
  ])
  return `\n${table('queue', values)}\n${table('ratio', ratios)}`
}

export const jobs: Case = {
  name: 'jobs',
  about: 'consumer.each with and without limits for each key, against BullMQ on Redis and pg-boss on PostgreSQL',
  isOptional: true,
  async run(settings) {
    const processes: Processes = new Map()
    const servers: (Child | undefined)[] = []
    try {
      for (const [name, contender] of Object.entries(CONTENDERS)) {
        const { place, server } = await preparePlace(settings, contender.engine, `jobs-${name}`)
        servers.push(server)
        const words = [contender.engine, JSON.stringify(place), JSON.stringify(contender)]
        processes.set(name, await startSteps('./jobs-process.js', words))
      }
      const columns = await measure(settings, processes)
      settings.progress(formatMarkdown(columns))
      return PAIRS.flatMap((pair) => figuresOf(columns, pair))
    } finally {
      await Promise.all([...processes.values()].map(({ kill }) => kill()))
      await Promise.all(servers.map((server) => server?.kill()))
    }
  },
}
