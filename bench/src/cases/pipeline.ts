import { join } from 'node:path'
import { removeTree } from '../disk.js'
import { atLeast, type Figure, figureOf, median } from '../figure.js'
import { formatLossCell, formatMarkdownTable, formatNumber } from '../report.js'
import { runAlternating } from '../rounds.js'
import { type Settings, scaled } from '../settings.js'
import { type PipelineName, type PipelineRun, RunningPipeline } from '../stages/running-pipeline.js'
import type { Case } from './case.js'

const NAME = 'pipeline'
const TITLES: Record<PipelineName, string> = { walrus: 'Walrus', redis: 'Redis and piscina' }
const NAMES = Object.keys(TITLES) as PipelineName[]
/** Each takes a few seconds, so that the sink's wait for its last batch hardly counts. */
const LOADS = [
  { visitsPerRequest: 1, requests: 20_000 },
  { visitsPerRequest: 100, requests: 1500 },
]
const PROCESSES = ['client', 'web', 'main', 'redis'] as const
const HEADINGS = [
  'visits per request',
  'on',
  'stored/s',
  'Walrus / Redis',
  'accepted/s',
  'client, µs',
  'web, µs',
  'main, µs',
  'Redis, µs',
]
const RATE_AIM = atLeast(3)

export interface PipelineLoad {
  visitsPerRequest: number
  /** One for each round. */
  rounds: Record<PipelineName, PipelineRun[]>
}

export const pipeline: Case = {
  name: NAME,
  about: 'examples/pipeline, from HTTP to SQLite, against the same on Redis streams and piscina',
  isOptional: true,
  async run(settings) {
    const loads = await comparePipelines(settings)
    settings.progress(`\n${pipelineTable(loads)}`)
    return loads.flatMap((load) => [rateFigure(load, 'stored'), rateFigure(load, 'accepted')])
  },
}

export async function comparePipelines(settings: Settings): Promise<PipelineLoad[]> {
  const directory = join(settings.directory, NAME)
  const pipelines = {
    walrus: new RunningPipeline(join(directory, 'walrus')),
    redis: new RunningPipeline(join(directory, 'redis')),
  }
  try {
    for (const name of NAMES) await pipelines[name].start(name, settings.progress)
    const loads: PipelineLoad[] = []
    for (const { visitsPerRequest, requests } of LOADS) {
      const rounds = await runAlternating(settings, NAME, NAMES, (name) =>
        pipelines[name].measure(scaled(settings, requests), visitsPerRequest),
      )
      loads.push({ visitsPerRequest, rounds })
    }
    for (const name of NAMES) await pipelines[name].check()
    return loads
  } finally {
    for (const name of NAMES) await pipelines[name].end()
    removeTree(directory)
  }
}

function rateFigure({ visitsPerRequest, rounds }: PipelineLoad, kind: 'stored' | 'accepted'): Figure {
  const [values, baselines] = NAMES.map((name) => rounds[name].map((run) => run[`${kind}Rate`]))
  const parts = { name: `${NAME}/${kind}-${visitsPerRequest}`, unit: 'visits/s', against: TITLES.redis }
  return figureOf({ ...parts, values, baselines, ...(kind === 'stored' && { target: RATE_AIM }) })
}

export function pipelineTable(loads: readonly PipelineLoad[]): string {
  const rows = loads.flatMap((load) =>
    NAMES.map((name) => {
      const cell = (read: (run: PipelineRun) => number): string => formatNumber(median(load.rounds[name].map(read)))
      const times = PROCESSES.map((kind) => (kind === 'redis' && name !== 'redis' ? '' : cell(({ cpu }) => cpu[kind])))
      const ratio = name === 'walrus' ? formatLossCell(rateFigure(load, 'stored'), 'more') : ''
      const rates = [cell((run) => run.storedRate), ratio, cell((run) => run.acceptedRate)]
      return [String(load.visitsPerRequest), TITLES[name], ...rates, ...times]
    }),
  )
  return formatMarkdownTable(HEADINGS, rows, 2)
}
