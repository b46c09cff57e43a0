import { BusyProcess } from '../calls/busy-process.js'
import type { CallSteps, Slice } from '../calls/calls.process.js'
import type { ContenderName } from '../calls/contenders.js'
import { atMost, type Figure, figureOf, median, type Target } from '../figure.js'
import { formatLossCell, formatMarkdownTable, formatNumber } from '../report.js'
import { runAlternating } from '../rounds.js'
import { type Settings, scaled } from '../settings.js'
import { type StepProcess, startSteps } from '../workers/steps.js'
import type { Case } from './case.js'

const NAME = 'actors-calls'
const SLICE_MS = 200
const SLICE_MS_MIN = 20
/** Slices per round and contender. One round is also the warm-up, and moving buffers needs this many to become steady. */
const SLICES = 5
/** The fewest whose median ignores an outlier. */
const SLICES_MIN = 3
const WARM_UP_CALLS = 5000
const ALL: ContenderName[] = ['walrus', 'piscina', 'comlink']
const POOLS: ContenderName[] = ['walrus', 'piscina']
const HEADINGS = ['workload', 'figure', 'Walrus', 'piscina', 'comlink', 'Walrus / piscina', 'aim', 'Walrus / comlink']

type Children = Map<ContenderName, StepProcess<CallSteps>>
type Readings = Partial<Slice & { ms: number; cpuMs: number }>

/** By the name of a row: the median of each contender's slices, in each round. A pool's rows lack comlink. */
export type CallRounds = Record<string, { walrus: number[]; piscina: number[]; comlink?: number[] }>

interface Row {
  name: string
  reading: keyof Readings
  target?: Target
}

interface Workload {
  title: string
  step: Exclude<keyof CallSteps, 'warmUp'>
  contenders: ContenderName[]
  hasBusyProcess?: boolean
  rows: Row[]
}

const READINGS: Record<keyof Readings, { title: string; unit: string }> = {
  latencyMicroseconds: { title: 'latency, µs', unit: 'µs' },
  cpuMicroseconds: { title: 'CPU time per call, µs', unit: 'µs' },
  callsPerSecond: { title: 'calls/s', unit: 'calls/s' },
  ms: { title: 'until all ten are done, ms', unit: 'ms' },
  cpuMs: { title: 'CPU time afterwards, ms', unit: 'ms' },
}

const WORKLOADS: Workload[] = [
  {
    title: 'one call at a time',
    step: 'oneAtATime',
    contenders: ALL,
    rows: [
      { name: 'quiet-rate', reading: 'callsPerSecond' },
      { name: 'quiet-latency', reading: 'latencyMicroseconds' },
      { name: 'quiet-cpu', reading: 'cpuMicroseconds' },
    ],
  },
  {
    title: '32 calls in flight',
    step: 'inFlight',
    contenders: ALL,
    rows: [{ name: 'in-flight', reading: 'callsPerSecond' }],
  },
  {
    title: '1,000 calls a second',
    step: 'paced',
    contenders: ALL,
    rows: [{ name: 'paced-cpu', reading: 'cpuMicroseconds', target: atMost(1.1) }],
  },
  {
    title: 'one caller beside a busy process',
    step: 'oneAtATime',
    contenders: ALL,
    hasBusyProcess: true,
    rows: [
      { name: 'busy-rate', reading: 'callsPerSecond' },
      { name: 'busy-cpu', reading: 'cpuMicroseconds', target: atMost(1) },
    ],
  },
  {
    title: '1 MB there and back',
    step: 'moveBuffer',
    contenders: ALL,
    rows: [{ name: 'buffer-latency', reading: 'latencyMicroseconds', target: atMost(1) }],
  },
  {
    title: 'pool: ten calls of 2 ms behind one of 100 ms',
    step: 'shortBehindLong',
    contenders: POOLS,
    rows: [{ name: 'short-behind-long', reading: 'ms', target: atMost(1.05) }],
  },
  {
    title: 'pool: 20 calls of 20 ms are aborted',
    step: 'abort',
    contenders: POOLS,
    rows: [{ name: 'abort-cpu', reading: 'cpuMs', target: atMost(0.2) }],
  },
]

export const actorsCalls: Case = {
  name: NAME,
  about: 'calls to an actor and to a pool, against piscina and comlink: latency, CPU time, moved buffers and aborts',
  async run(settings) {
    const rounds = await compareCalls(settings)
    settings.progress(`\n${callsTable(rounds)}`)
    return WORKLOADS.flatMap(({ rows }) => rows.flatMap((row) => figuresOf(row, rounds)))
  },
}

export async function compareCalls(settings: Settings): Promise<CallRounds> {
  const children: Children = new Map()
  const rounds: CallRounds = {}
  try {
    for (const name of ALL) {
      const child = await startSteps<CallSteps>('../calls/calls.process.js', [name])
      children.set(name, child)
      await child.run('warmUp', scaled(settings, WARM_UP_CALLS))
    }
    for (const workload of WORKLOADS) {
      const roundsOf = await measure(settings, children, workload)
      for (const { name, reading } of workload.rows)
        rounds[name] = {
          walrus: roundsOf('walrus', reading),
          piscina: roundsOf('piscina', reading),
          ...(workload.contenders.includes('comlink') && { comlink: roundsOf('comlink', reading) }),
        }
    }
    return rounds
  } finally {
    for (const child of children.values()) await child.kill()
  }
}

/** The median of a contender's slices in each round. */
type RoundsOf = (contender: ContenderName, reading: keyof Readings) => number[]

/** Within a round, the contenders take turns slice by slice. */
async function measure(settings: Settings, children: Children, workload: Workload): Promise<RoundsOf> {
  const sliceMs = scaled(settings, SLICE_MS, SLICE_MS_MIN)
  const slices = scaled(settings, SLICES, SLICES_MIN)
  const turns = Array.from({ length: slices }, () => workload.contenders).flat()
  const busy = workload.hasBusyProcess ? new BusyProcess() : undefined
  try {
    const results = await runAlternating(settings, `${NAME}, ${workload.title},`, turns, async (name) => {
      await busy?.keepFor(sliceMs)
      const readings: Readings = await children.get(name)!.run(workload.step, sliceMs)
      return readings
    })
    return (contender, reading) => {
      const values = results[contender].map((readings) => readings[reading]!)
      return Array.from({ length: settings.rounds }, (_, round) =>
        median(values.slice(round * slices, (round + 1) * slices)),
      )
    }
  } finally {
    await busy?.stop()
  }
}

/** Walrus against piscina, and then comlink against piscina if it ran. */
function figuresOf({ name, reading, target }: Row, rounds: CallRounds): Figure[] {
  const { walrus, piscina, comlink } = rounds[name]
  const common = { unit: READINGS[reading].unit, against: 'piscina', baselines: piscina }
  const ours = figureOf({ ...common, name: `${NAME}/${name}`, values: walrus, ...(target && { target }) })
  return comlink ? [ours, figureOf({ ...common, name: `${NAME}/${name}-comlink`, values: comlink })] : [ours]
}

export function callsTable(rounds: CallRounds): string {
  const cells = WORKLOADS.flatMap(({ title, rows }) => rows.map((row) => [title, ...cellsOf(row, rounds)]))
  return formatMarkdownTable(HEADINGS, cells, 2)
}

function cellsOf(row: Row, rounds: CallRounds): string[] {
  const { walrus, piscina, comlink } = rounds[row.name]
  const { title, unit } = READINGS[row.reading]
  const better = row.reading === 'callsPerSecond' ? 'more' : 'less'
  const ratioTo = (baselines: number[]): string =>
    formatLossCell(figureOf({ name: row.name, unit, against: null, values: walrus, baselines }), better)
  const [{ target, reached }] = figuresOf(row, rounds)
  return [
    title,
    ...[walrus, piscina, comlink].map((values) => (values ? formatNumber(median(values)) : '')),
    ratioTo(piscina),
    target === null ? '' : `at most ${target}${reached ? '' : ', missed'}`,
    comlink ? ratioTo(comlink) : '',
  ]
}
