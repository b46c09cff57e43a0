import { atLeast, type Figure, figureOf, median, type Target } from '../figure.js'
import type { Child } from '../peers/run/child.js'
import type { JobEngineName, JobOptions } from '../queues/job-engines.js'
import { preparePlace } from '../queues/place.js'
import { formatMarkdownTable, formatNumber } from '../report.js'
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

export type Contenders = Record<string, { title: string; engine: JobEngineName } & JobOptions>

/** What one process compares. Each pair is one of ours and a peer. */
export interface Comparison {
  name: string
  contenders: Contenders
  pairs: string[][]
  aimOf?(ours: string): Target | undefined
}

const CONTENDERS: Contenders = {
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
async function measure(settings: Settings, caseName: string, processes: Processes): Promise<Record<string, Samples>> {
  const columns: Record<string, Samples> = {}
  const inRounds = (column: string, step: (child: StepProcess<JobSteps>) => Promise<number>): Promise<Samples> => {
    const members = [...processes].map(([name, child]) => ({ name, warmBytes: 0, run: () => step(child) }))
    return runRounds(settings, `${caseName}/${column}`, members)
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

function figuresOf(
  { name, contenders, aimOf }: Comparison,
  columns: Record<string, Samples>,
  [ours, peer]: string[],
): Figure[] {
  const target = aimOf?.(ours)
  return Object.entries(columns).map(([column, samples]) =>
    figureOf({
      name: `${name}/${column}-${ours}-${peer}`,
      unit: column in QUANTILES ? 'ms' : 'jobs/s',
      against: contenders[peer].title,
      values: samples[ours],
      baselines: samples[peer],
      ...(target && !(column in QUANTILES) && { target }),
    }),
  )
}

function formatMarkdown({ contenders }: Comparison, columns: Record<string, Samples>): string {
  const values = Object.entries(contenders).map(([name, { title }]) => [
    title,
    ...Object.entries(columns).map(
      ([column, samples]) => `${formatNumber(median(samples[name]))}${column in QUANTILES ? ' ms' : ''}`,
    ),
  ])
  const headings = ['queue', 'single adds', 'bulk adds', 'backlog', 'add to start, p50', 'p99']
  return `\n${formatMarkdownTable(headings, values)}`
}

export async function compareInOneProcess(settings: Settings, comparison: Comparison): Promise<Figure[]> {
  const processes: Processes = new Map()
  const servers: (Child | undefined)[] = []
  try {
    for (const [name, contender] of Object.entries(comparison.contenders)) {
      const { place, server } = await preparePlace(settings, contender.engine, `${comparison.name}-${name}`)
      servers.push(server)
      const words = [contender.engine, JSON.stringify(place), JSON.stringify(contender)]
      processes.set(name, await startSteps('./jobs-process.js', words))
    }
    const columns = await measure(settings, comparison.name, processes)
    settings.progress(formatMarkdown(comparison, columns))
    return comparison.pairs.flatMap((pair) => figuresOf(comparison, columns, pair))
  } finally {
    await Promise.all([...processes.values()].map(({ kill }) => kill()))
    await Promise.all(servers.map((server) => server?.kill()))
  }
}

export const jobs: Case = {
  name: 'jobs',
  about: 'consumer.each with and without limits for each key, against BullMQ on Redis and pg-boss on PostgreSQL',
  isOptional: true,
  run: (settings) =>
    compareInOneProcess(settings, {
      name: 'jobs',
      contenders: CONTENDERS,
      pairs: PAIRS,
      aimOf: (ours) => (CONTENDERS[ours].hasLimits ? AIM : undefined),
    }),
}
