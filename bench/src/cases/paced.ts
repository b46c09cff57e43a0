import { join } from 'node:path'
import { removeTree } from '../disk.js'
import { type Figure, figureOf } from '../figure.js'
import type { LoadName, PacedSteps } from '../paced/paced.process.js'
import { formatMarkdownTable, formatNumber } from '../report.js'
import { runAlternating } from '../rounds.js'
import { type Settings, scaled } from '../settings.js'
import type { CpuTimes } from '../stages/cpu-times.js'
import { type StepProcess, startSteps } from '../workers/steps.js'
import type { Case } from './case.js'

const NAME = 'paced'
/** Linux reports user time in steps of 10 ms, which is a third of a percent of this window. */
const WINDOW_MS = 3000
const WINDOW_MS_MIN = 200

const TITLES: Record<LoadName, string> = {
  timer: 'only the timer',
  appends: 'appends',
  jobs: 'jobs',
  asks: 'asks to a blocking actor',
}
const LOAD_NAMES = Object.keys(TITLES) as LoadName[]

/** The microseconds of each column. */
const COLUMNS: Record<string, (times: CpuTimes) => number> = {
  main: ({ main }) => main,
  actors: ({ actors, entities }) => actors + entities,
  'writers, user': ({ writersUser }) => writersUser,
  'writers, system': ({ writers, writersUser }) => writers - writersUser,
  syncs: ({ syncs }) => syncs,
  others: ({ others }) => others,
  all: ({ all }) => all,
}
const HEADINGS = ['% of a core', 'operations/s', ...Object.keys(COLUMNS)]

type Window = Awaited<ReturnType<PacedSteps['window']>>

export const paced: Case = {
  name: NAME,
  about: "each thread's share of a core at about 1,000 appends, jobs or asks a second",
  isOptional: true,
  async run(settings) {
    if (process.platform !== 'linux') throw new Error(`the ${NAME} case requires Linux, because it reads /proc`)
    const windows = await measure(settings)
    const rows = LOAD_NAMES.map((name) => figuresOf(name, windows[name]))
    const cells = rows.map(([rate, ...shares], at) => [
      TITLES[LOAD_NAMES[at]],
      formatNumber(rate.value),
      ...shares.map(({ value }) => value.toFixed(1)),
    ])
    settings.progress(`\n${formatMarkdownTable(HEADINGS, cells)}`)
    return rows.flat()
  },
}

/** Gives each load a process for all rounds, and checks its effects at the end. */
async function measure(settings: Settings): Promise<Record<LoadName, Window[]>> {
  const directory = join(settings.directory, NAME)
  const windowMs = scaled(settings, WINDOW_MS, WINDOW_MS_MIN)
  const children = new Map<LoadName, StepProcess<PacedSteps>>()
  try {
    for (const name of LOAD_NAMES)
      children.set(name, await startSteps<PacedSteps>('../paced/paced.process.js', [join(directory, name), name]))
    const windows = await runAlternating(settings, NAME, LOAD_NAMES, (name) =>
      children.get(name)!.run('window', windowMs),
    )
    for (const { run } of children.values()) await run('check')
    return windows
  } finally {
    for (const child of children.values()) await child.kill()
    removeTree(directory)
  }
}

/** The rate, and then one figure for each column. */
function figuresOf(name: LoadName, windows: Window[]): Figure[] {
  const figure = (suffix: string, unit: string, of: (window: Window) => number): Figure =>
    figureOf({ name: `${NAME}/${name}-${suffix}`, unit, against: null, values: windows.map(of) })
  return [
    figure('rate', 'operations/s', ({ operations, ms }) => (1000 * operations) / ms),
    ...Object.entries(COLUMNS).map(([heading, microsecondsOf]) =>
      figure(heading.replace(', ', '-'), '% of a core', ({ times, ms }) => (100 * microsecondsOf(times)) / (1000 * ms)),
    ),
  ]
}
