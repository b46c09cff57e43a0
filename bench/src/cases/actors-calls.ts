import { BusyProcess } from '../calls/busy-process.js'
import type { CallSteps, Slice } from '../calls/calls.process.js'
import type { ContenderName } from '../calls/contenders.js'
import { atMost, type Figure, figureOf, median, type Target } from '../figure.js'
import { formatMarkdownTable, formatNumber, formatRatioCell } from '../report.js'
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
const HEADINGS = ['workload', 'figure', 'Walrus', 'piscina', 'comlink', 'Walrus / piscina', 'aim', 'comlink / piscina']

type Children = Map<ContenderName, StepProcess<CallSteps>>
type Readings = Partial<Slice & { ms: number; cpuMs: number }>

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
    rows: [{ name: 'busy-cpu', reading: 'cpuMicroseconds', target: atMost(1) }],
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
    const children: Children = new Map()
    const figures: Figure[] = []
    const cells: string[][] = []
    try {
      for (const name of ALL) {
        const child = await startSteps<CallSteps>('../calls/calls.process.js', [name])
        children.set(name, child)
        await child.run('warmUp', scaled(settings, WARM_UP_CALLS))
      }
      for (const workload of WORKLOADS) {
        const roundsOf = await measure(settings, children, workload)
        for (const row of workload.rows) {
          const [ours, comlink] = figuresOf(workload, row, roundsOf)
          figures.push(ours, ...(comlink ? [comlink] : []))
          cells.push([workload.title, READINGS[row.reading].title, ...cellsOf(ours, comlink)])
        }
      }
    } finally {
      for (const child of children.values()) await child.kill()
    }
    settings.progress(`\n${formatMarkdownTable(HEADINGS, cells, 2)}`)
    return figures
  },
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

function figuresOf({ contenders }: Workload, { name, reading, target }: Row, roundsOf: RoundsOf): [Figure, Figure?] {
  const common = { unit: READINGS[reading].unit, against: 'piscina', baselines: roundsOf('piscina', reading) }
  const ours = figureOf({
    ...common,
    name: `${NAME}/${name}`,
    values: roundsOf('walrus', reading),
    ...(target && { target }),
  })
  if (!contenders.includes('comlink')) return [ours]
  return [ours, figureOf({ ...common, name: `${NAME}/${name}-comlink`, values: roundsOf('comlink', reading) })]
}

function cellsOf(ours: Figure, comlink: Figure | undefined): string[] {
  return [
    formatNumber(ours.value),
    formatNumber(ours.baseline!),
    comlink ? formatNumber(comlink.value) : '',
    formatRatioCell(ours),
    ours.target === null ? '' : `at most ${ours.target}`,
    comlink ? formatRatioCell(comlink) : '',
  ]
}
