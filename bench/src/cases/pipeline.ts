import { join } from 'node:path'
import { removeTree } from '../disk.js'
import { atLeast, type Figure, figureOf, median } from '../figure.js'
import { formatMarkdownTable, formatNumber } from '../report.js'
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
  'accepted/s',
  'client, µs',
  'web, µs',
  'main, µs',
  'Redis, µs',
]
const RATE_AIM = atLeast(3)

export const pipeline: Case = {
  name: NAME,
  about: 'examples/pipeline, from HTTP to SQLite, against the same on Redis streams and piscina',
  isOptional: true,
  async run(settings) {
    const directory = join(settings.directory, NAME)
    const pipelines = {
      walrus: new RunningPipeline(join(directory, 'walrus')),
      redis: new RunningPipeline(join(directory, 'redis')),
    }
    try {
      for (const name of NAMES) await pipelines[name].start(name, settings.progress)
      const figures = await compare(settings, pipelines)
      for (const name of NAMES) await pipelines[name].check()
      return figures
    } finally {
      for (const name of NAMES) await pipelines[name].end()
      removeTree(directory)
    }
  },
}

async function compare(settings: Settings, pipelines: Record<PipelineName, RunningPipeline>): Promise<Figure[]> {
  const figures: Figure[] = []
  const rows: string[][] = []
  for (const { visitsPerRequest, requests } of LOADS) {
    const runs = await runAlternating(settings, NAME, NAMES, (name) =>
      pipelines[name].measure(scaled(settings, requests), visitsPerRequest),
    )
    for (const kind of ['stored', 'accepted'] as const) {
      const [values, baselines] = NAMES.map((name) => runs[name].map((run) => run[`${kind}Rate`]))
      const parts = { name: `${NAME}/${kind}-${visitsPerRequest}`, unit: 'visits/s', against: TITLES.redis }
      figures.push(figureOf({ ...parts, values, baselines, ...(kind === 'stored' && { target: RATE_AIM }) }))
    }
    for (const name of NAMES) {
      const cell = (read: (run: PipelineRun) => number): string => formatNumber(median(runs[name].map(read)))
      const times = PROCESSES.map((kind) => (kind === 'redis' && name !== 'redis' ? '' : cell(({ cpu }) => cpu[kind])))
      const rates = [cell((run) => run.storedRate), cell((run) => run.acceptedRate)]
      rows.push([String(visitsPerRequest), TITLES[name], ...rates, ...times])
    }
  }
  settings.progress(`\n${formatMarkdownTable(HEADINGS, rows, 2)}`)
  return figures
}
