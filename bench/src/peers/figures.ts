/** Named results of the workloads that measure something other than a rate. */
import { median } from '../figure.js'
import { percentileMs } from './latencies.js'
import type { Tail, Written } from './protocol.js'
import type { Moment } from './run/course.js'
import { type Kind, STEADY_LOAD, TAIL_LOADS } from './workload.js'

export type Figures = Record<string, number>

export interface FigureColumn {
  /** The key in `Measurement.figures`. */
  name: string
  title: string
  digits: number
  isMoreBetter?: boolean
  /** For a latency of `tail`: the rate at which it is measured. */
  load?: number
}

export const PERCENTILES = [0.5, 0.9, 0.99, 0.999, 0.9999]

export const tailName = (load: number, share: number): string => `p${share * 100} at ${load}`
const rateName = (load: number): string => `records/s at ${load}`

/** A run has sustained a rate if it achieved this share of it. Otherwise its latencies only reflect the length of the run. */
export const SUSTAINED_SHARE = 0.9
export const CANNOT_SUSTAIN = 'cannot sustain'

/** The table columns. Ratios and bar charts use the first column. Lower values are better unless `isMoreBetter` is set. */
export const COLUMNS: Record<Exclude<Kind, 'rate'>, readonly FigureColumn[]> = {
  tail: [...TAIL_LOADS].reverse().flatMap((load) => [
    ...[0.99, 0.5, 0.999].map((share) => ({
      name: tailName(load, share),
      title: `ms at ${load.toLocaleString('en-US')}/s: p${Number((share * 100).toFixed(2))}`,
      digits: 2,
      load,
    })),
    { name: rateName(load), title: 'achieved records/s', digits: 0 },
  ]),
  steady: [
    { name: tailName(STEADY_LOAD, 0.99), title: 'ms: p99', digits: 2 },
    { name: tailName(STEADY_LOAD, 0.5), title: 'p50', digits: 2 },
    { name: tailName(STEADY_LOAD, 0.999), title: 'p99.9', digits: 2 },
    { name: rateName(STEADY_LOAD), title: 'at records/s', digits: 0 },
    { name: 'mebibytesBefore', title: 'MiB of memory: first tenth', digits: 0 },
    { name: 'mebibytesAfter', title: 'last tenth', digits: 0 },
    { name: 'descriptorsBefore', title: 'descriptors: first tenth', digits: 0 },
    { name: 'descriptorsAfter', title: 'last tenth', digits: 0 },
  ],
  kill: [
    { name: 'startSeconds', title: 's to be ready again', digits: 2 },
    { name: 'mebibytes', title: 'with MiB', digits: 0 },
  ],
  readers: [{ name: 'readPerSecond', title: 'records/s, all readers together', digits: 0, isMoreBetter: true }],
  loop: [
    { name: 'p99', title: 'ms of delay: p99', digits: 2 },
    { name: 'p50', title: 'p50', digits: 2 },
    { name: 'p999', title: 'p99.9', digits: 2 },
    { name: 'most', title: 'most', digits: 1 },
    { name: 'idleP99', title: 'p99 while idle', digits: 2 },
    { name: 'recordsPerSecond', title: 'at records/s', digits: 0 },
  ],
}

/** Whether the peer ran at `load`, and fell behind in at least half of its rounds. */
export function cannotSustain(rounds: readonly ({ figures?: Figures } | null)[], load: number | undefined): boolean {
  if (load === undefined) return false
  const runs = rounds.filter((round) => round?.figures?.[rateName(load)] !== undefined)
  const behind = runs.filter((round) => round?.figures?.[tailName(load, 0.99)] === undefined)
  return behind.length > 0 && 2 * behind.length >= runs.length
}

export function figuresOf(
  { tails, delays, records, seconds }: Written,
  course: readonly Moment[] = [],
): Figures | undefined {
  if (tails !== undefined) return Object.assign(figuresOfCourse(course), ...tails.map(figuresOfTail))
  if (delays !== undefined) return { ...delays, recordsPerSecond: records[0] / seconds }
  return undefined
}

function figuresOfTail({ load, recordsPerSecond, buckets }: Tail): Figures {
  const figures: Figures = { [rateName(load)]: recordsPerSecond }
  // The load of `steady` is a fraction, so it always passes.
  if (recordsPerSecond < SUSTAINED_SHARE * load) return figures
  for (const share of PERCENTILES) {
    const ms = percentileMs(buckets, share)
    if (ms !== null) figures[tailName(load, share)] = ms
  }
  return figures
}

/** Computes the medians of the first and the last tenth of the run. Comparing them reveals leaks. */
function figuresOfCourse(course: readonly Moment[]): Figures {
  if (course.length === 0) return {}
  const tenth = Math.ceil(course.length / 10)
  const [before, after] = [course.slice(0, tenth), course.slice(-tenth)]
  const mebibytes = (moments: readonly Moment[]): number =>
    median(moments.map(({ residentBytes }) => residentBytes)) / 2 ** 20
  const descriptors = (moments: readonly Moment[]): number => median(moments.map((moment) => moment.descriptors))
  return {
    mebibytesBefore: mebibytes(before),
    mebibytesAfter: mebibytes(after),
    descriptorsBefore: descriptors(before),
    descriptorsAfter: descriptors(after),
  }
}
