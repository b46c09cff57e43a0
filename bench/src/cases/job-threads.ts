import { removeTree } from '../disk.js'
import { atLeast, atMost, type Figure, figureOf, median, type Target } from '../figure.js'
import { formatDisturbance } from '../machine.js'
import { preparePlace } from '../queues/place.js'
import type { ThreadEngineName } from '../queues/thread-engines.js'
import { formatMarkdownTable, formatNumber, formatRatioCell } from '../report.js'
import { type Settings, scaled } from '../settings.js'
import type { JobThreadsSteps } from '../workers/job-threads-process.js'
import { type StepProcess, startSteps } from '../workers/steps.js'
import type { Case } from './case.js'

const NAME = 'job-threads'
const TITLES: Record<ThreadEngineName, string> = {
  function: 'Walrus, a function',
  threads: 'Walrus, threads',
  'bullmq-threads': 'BullMQ, threads',
  'bullmq-processes': 'BullMQ, processes',
}
const ENGINES = Object.keys(TITLES) as ThreadEngineName[]
const WARM_UP_JOBS = 500
const EMPTY_JOBS = 500
/** Two are enough to start both threads. The other two let V8 optimize the loop. */
const BUSY_WARM_UP_JOBS = 4
const BUSY_JOBS = 16
/** A busy job computes for tens of milliseconds, so that the queue's own cost hardly counts. */
const BUSY_STEPS = 25_000_000
/** Saves and appends alternate in blocks, so that both see the same disk conditions. */
const SAVE_BLOCKS = 5
const SAVES_PER_BLOCK = 50
const SPEED_UP_AIM = atLeast(1.8)
const STALL_MS_AIM = atMost(20)

/** One contender in one round. Times are per job or call. */
interface Times {
  firstMs: number
  emptyMs: number
  busyMs: number
  stallMs: number
  /** NaN for BullMQ, as is `appendMs`. */
  saveMs: number
  appendMs: number
}

type Rounds = Record<ThreadEngineName, Times[]>

const isWalrus = (engine: ThreadEngineName): boolean => !engine.startsWith('bullmq')

export const jobThreads: Case = {
  name: NAME,
  about: "jobs on threads against a function and BullMQ's sandboxed processors, and the cost of a save",
  isOptional: true,
  async run(settings) {
    const rounds = Object.fromEntries(ENGINES.map((engine) => [engine, [] as Times[]])) as Rounds
    for (let round = 0; round < settings.rounds; round++)
      for (const engine of round % 2 === 0 ? ENGINES : ENGINES.toReversed()) {
        const { result, disturbance } = await settings.patience.quietly(() => measure(settings, engine))
        rounds[engine].push(result)
        const label = `${NAME} round ${round + 1}/${settings.rounds}`
        settings.progress(`${label}: ${TITLES[engine]} (${formatDisturbance(disturbance)})`)
      }
    return [...compareJobs(settings, rounds), ...compareSaves(settings, rounds)]
  },
}

async function measure(settings: Settings, engine: ThreadEngineName): Promise<Times> {
  const { place, server } = await preparePlace(settings, isWalrus(engine) ? 'walrus-queue' : 'bullmq', NAME)
  let child: StepProcess<JobThreadsSteps> | undefined
  try {
    child = await startSteps<JobThreadsSteps>('./job-threads-process.js', [engine, JSON.stringify(place)])
    const { run } = child
    const first = await run('runJobs', 1, 0)
    await run('runJobs', BUSY_WARM_UP_JOBS, BUSY_STEPS)
    // Before the empty jobs, because those make V8 compile the loop again, and it can be five times slower meanwhile.
    const busy = await run('runJobs', 2 * scaled(settings, BUSY_JOBS / 2), BUSY_STEPS)
    await run('runJobs', scaled(settings, WARM_UP_JOBS), 0)
    const empty = await run('runJobs', scaled(settings, EMPTY_JOBS), 0)
    const blocks: Pick<Times, 'saveMs' | 'appendMs'>[] = []
    if (isWalrus(engine))
      for (let block = 0; block < SAVE_BLOCKS; block++)
        blocks.push(await run('runSaves', scaled(settings, SAVES_PER_BLOCK)))
    await run('close')
    return {
      firstMs: first.ms,
      emptyMs: empty.ms,
      busyMs: busy.ms,
      stallMs: busy.stallMs,
      saveMs: median(blocks.map(({ saveMs }) => saveMs)),
      appendMs: median(blocks.map(({ appendMs }) => appendMs)),
    }
  } finally {
    await child?.kill()
    await server?.kill()
    removeTree(place.directory)
  }
}

function compareJobs({ progress }: Settings, rounds: Rounds): Figure[] {
  const rows = ENGINES.map((engine) => {
    const figure = (name: string, unit: string, read: (times: Times, round: number) => number, aim?: Target): Figure =>
      figureOf({
        name: `${NAME}/${name}-${engine}`,
        unit,
        against: null,
        values: rounds[engine].map(read),
        ...(engine === 'threads' && aim && { target: aim }),
      })
    return [
      figure('empty', 'µs', ({ emptyMs }) => 1000 * emptyMs),
      figure('speed-up', 'times', ({ busyMs }, round) => rounds.function[round].busyMs / busyMs, SPEED_UP_AIM),
      figure('stall', 'ms', ({ stallMs }) => stallMs, STALL_MS_AIM),
      figure('first', 'ms', ({ firstMs }) => firstMs),
    ]
  })
  const ratios = (['empty', 'first'] as const).flatMap((name) =>
    ENGINES.filter((peer) => !isWalrus(peer)).map((peer) => {
      const [values, baselines] = [rounds.threads, rounds[peer]].map((all) => all.map((times) => times[`${name}Ms`]))
      return figureOf({ name: `${NAME}/${name}-against-${peer}`, unit: 'ms', against: TITLES[peer], values, baselines })
    }),
  )
  const cellOf = ({ value, spread }: Figure): string =>
    `${formatNumber(value)} (${spread!.map(formatNumber).join(' to ')})`
  const table = formatMarkdownTable(
    ['two jobs at once', 'empty job, µs', 'speed-up of busy jobs', 'longest stall, ms', 'first job, ms'],
    rows.map((figures, index) => [TITLES[ENGINES[index]], ...figures.map(cellOf)]),
  )
  progress(`\n${table}`)
  return [...rows.flat(), ...ratios]
}

function compareSaves({ progress }: Settings, rounds: Rounds): Figure[] {
  const engines = ENGINES.filter(isWalrus)
  const figures = engines.map((engine) =>
    figureOf({
      name: `${NAME}/save-${engine}`,
      unit: 'µs',
      against: 'an awaited append in the calling thread',
      values: rounds[engine].map(({ saveMs }) => 1000 * saveMs),
      baselines: rounds[engine].map(({ appendMs }) => 1000 * appendMs),
    }),
  )
  const table = formatMarkdownTable(
    ['one job', 'save, µs', 'awaited append, µs', 'save / append'],
    figures.map((one, index) => [
      TITLES[engines[index]],
      formatNumber(one.value),
      formatNumber(one.baseline!),
      formatRatioCell(one),
    ]),
  )
  progress(table)
  return figures
}
