import { join } from 'node:path'
import { removeTree } from '../disk.js'
import { atLeast, atMost, type Figure, figureOf, median } from '../figure.js'
import { formatLossCell, formatMarkdownTable, formatNumber, formatRatioCell } from '../report.js'
import { runAlternating } from '../rounds.js'
import { type Settings, scaled } from '../settings.js'
import { type PacedRun, type PipelineName, type PipelineRun, RunningPipeline } from '../stages/running-pipeline.js'
import type { Case } from './case.js'

const NAME = 'pipeline'
const TITLES: Record<PipelineName, string> = { walrus: 'Walrus', redis: 'Redis and piscina', ceiling: 'no log' }
const NAMES = Object.keys(TITLES) as PipelineName[]
const DURABLE_NAMES = ['walrus', 'redis'] as const
/** Each takes a few seconds, so that the sink's wait for its last batch hardly counts. */
const LOADS = [
  { visitsPerRequest: 1, requests: 20_000 },
  { visitsPerRequest: 100, requests: 1500 },
]
/** Requests per second. */
const LIGHT_RATES = [1000, 10]
const LIGHT_MS = 3000
const PROCESSES = ['client', 'web', 'main', 'redis'] as const
/** A share of the rate without a log. */
const RATE_AIM = atLeast(0.7)
const CPU_AIM = atMost(1)

interface FullLoad {
  visitsPerRequest: number
  /** One for each round. */
  rounds: Record<PipelineName, PipelineRun[]>
}

interface LightLoad {
  rate: number
  rounds: Record<(typeof DURABLE_NAMES)[number], PacedRun[]>
}

export interface PipelineLoads {
  full: FullLoad[]
  light: LightLoad[]
}

export const pipeline: Case = {
  name: NAME,
  about: 'examples/pipeline, from HTTP to SQLite, against the same on Redis streams and piscina, and without a log',
  isOptional: true,
  async run(settings) {
    const { full, light } = await comparePipelines(settings)
    settings.progress(`\n${[fullTable(full), lightTable(light), saturationTable(full)].join('\n')}`)
    const rates = full.flatMap((load) => [
      rateFigure(load, 'stored'),
      rateFigure(load, 'accepted'),
      ceilingFigure(load, 'walrus'),
    ])
    return [...rates, ...light.map(cpuFigure)]
  },
}

export async function comparePipelines(settings: Settings): Promise<PipelineLoads> {
  const directory = join(settings.directory, NAME)
  const pipelines = new Map(NAMES.map((name) => [name, new RunningPipeline(join(directory, name))]))
  try {
    for (const [name, running] of pipelines) await running.start(name, settings.progress)
    const loads: PipelineLoads = { full: [], light: [] }
    for (const { visitsPerRequest, requests } of LOADS) {
      const rounds = await runAlternating(settings, NAME, NAMES, (name) =>
        pipelines.get(name)!.measure(scaled(settings, requests), visitsPerRequest),
      )
      loads.full.push({ visitsPerRequest, rounds })
    }
    for (const rate of LIGHT_RATES) {
      const rounds = await runAlternating(settings, NAME, DURABLE_NAMES, (name) =>
        pipelines.get(name)!.pace(rate, scaled(settings, LIGHT_MS) / 1000),
      )
      loads.light.push({ rate, rounds })
    }
    for (const running of pipelines.values()) await running.check()
    return loads
  } finally {
    for (const running of pipelines.values()) await running.end()
    removeTree(directory)
  }
}

function rateFigure({ visitsPerRequest, rounds }: FullLoad, kind: 'stored' | 'accepted'): Figure {
  const [values, baselines] = DURABLE_NAMES.map((name) => rounds[name].map((run) => run[`${kind}Rate`]))
  const name = `${NAME}/${kind}-${visitsPerRequest}`
  return figureOf({ name, unit: 'visits/s', against: TITLES.redis, values, baselines })
}

function ceilingFigure({ visitsPerRequest, rounds }: FullLoad, on: PipelineName): Figure {
  const [values, baselines] = [rounds[on], rounds.ceiling].map((runs) => runs.map((run) => run.storedRate))
  const name = `${NAME}/ceiling-${visitsPerRequest}`
  return figureOf({ name, unit: 'visits/s', against: TITLES.ceiling, values, baselines, target: RATE_AIM })
}

function cpuFigure({ rate, rounds }: LightLoad): Figure {
  const [values, baselines] = DURABLE_NAMES.map((name) => rounds[name].map((run) => run.cpuPercent))
  const name = `${NAME}/cpu-at-${rate}`
  return figureOf({ name, unit: '% of a core', against: TITLES.redis, values, baselines, target: CPU_AIM })
}

const medianCell = <Run>(runs: readonly Run[], read: (run: Run) => number): string =>
  formatNumber(median(runs.map(read)))

export function fullTable(loads: readonly FullLoad[]): string {
  const rates = ['visits per request', 'on', 'stored/s', 'Walrus / Redis', 'share of no log', 'accepted/s']
  const rows = loads.flatMap((load) =>
    NAMES.map((name) => {
      const runs = load.rounds[name]
      return [
        String(load.visitsPerRequest),
        TITLES[name],
        medianCell(runs, (run) => run.storedRate),
        name === 'walrus' ? formatLossCell(rateFigure(load, 'stored'), 'more') : '',
        name === 'ceiling' ? '' : formatRatioCell(ceilingFigure(load, name)),
        medianCell(runs, (run) => run.acceptedRate),
        ...PROCESSES.map((kind) => (kind === 'redis' && name !== kind ? '' : medianCell(runs, ({ cpu }) => cpu[kind]))),
      ]
    }),
  )
  return formatMarkdownTable([...rates, 'client, µs', 'web, µs', 'main, µs', 'Redis, µs'], rows, 2)
}

export function lightTable(loads: readonly LightLoad[]): string {
  const rows = loads.flatMap((load) =>
    DURABLE_NAMES.map((name) => [
      load.rate.toLocaleString('en-US'),
      TITLES[name],
      medianCell(load.rounds[name], (run) => run.cpuPercent),
      name === 'walrus' ? formatLossCell(cpuFigure(load), 'less') : '',
      medianCell(load.rounds[name], (run) => run.answerMs),
    ]),
  )
  return formatMarkdownTable(['requests/s', 'on', '% of a core', 'Walrus / Redis', 'HTTP answer, ms'], rows, 2)
}

/** For each serial thread: the CPU time of the whole pipeline, divided by that of the thread. */
export function saturationTable(loads: readonly FullLoad[]): string {
  const rows = DURABLE_NAMES.flatMap((name) =>
    Object.keys(loads[0].rounds[name][0].serial).map((thread) => [
      TITLES[name],
      thread,
      ...loads.map(({ rounds }) =>
        medianCell(rounds[name], ({ cpu, serial }) => (cpu.web + cpu.main + cpu.redis) / serial[thread]),
      ),
    ]),
  )
  const headings = loads.map(({ visitsPerRequest }) => `computed cores, ${visitsPerRequest} per request`)
  return formatMarkdownTable(['on', 'thread', ...headings], rows, 2)
}
