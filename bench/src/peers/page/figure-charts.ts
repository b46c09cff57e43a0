/** Plots of the workloads that measure something other than a rate. */
import { COLUMNS, type Figures, PERCENTILES, tailName } from '../figures.js'
import type { PeerResults, Results } from '../results.js'
import { compare, ratesOf, workloadOf } from '../statistics.js'
import { formatWhole } from '../table.js'
import type { Workload } from '../workload.js'
import { BAR_STEP, type Chart, colourByPeer, frame, linesByPeer, type Theme } from './chart.js'

export function figureCharts(results: Results, theme: Theme): (Chart | undefined)[] {
  return results.settings.workloads.flatMap((workload) => {
    if (workload.kind === 'rate') return []
    const { loads = [] } = workload
    if (loads.length === 0) return [barChart(results, workload, theme)]
    const percentiles = loads.map((load) => percentileChart(results, workload, load, theme))
    return workload.kind === 'steady' ? [...courseCharts(results, workload, theme), ...percentiles] : percentiles
  })
}

function medianOf(peer: PeerResults, workload: Workload, figure: keyof Figures): number | undefined {
  const rounds = workloadOf(peer, workload.name)?.rounds ?? []
  return compare(rounds, [], ({ figures }) => figures?.[figure] ?? null)?.median
}

/** Plots the workload's primary figure, best first. */
function barChart(results: Results, workload: Workload, theme: Theme): Chart | undefined {
  if (workload.kind === 'rate') return undefined
  const [{ name, title, isMoreBetter = false }] = COLUMNS[workload.kind]
  const values = results.peers
    .flatMap((peer) => {
      const value = medianOf(peer, workload, name)
      return value === undefined ? [] : [{ peer: peer.title, value }]
    })
    .sort((left, right) => (isMoreBetter ? right.value - left.value : left.value - right.value))
  if (values.length === 0) return undefined
  return {
    name: `figure-${workload.name}`,
    title: workload.title,
    alternative: `${title}, ${workload.title}: ${values.map((some) => `${some.peer} ${some.value.toFixed(2)}`).join(', ')}`,
    specification: {
      ...frame(theme, workload.title),
      height: { step: BAR_STEP },
      data: { values },
      mark: { type: 'bar' },
      encoding: {
        y: { field: 'peer', type: 'nominal', sort: null, title: null },
        x: {
          field: 'value',
          type: 'quantitative',
          title: `${title} (median; ${isMoreBetter ? 'more' : 'less'} is better)`,
        },
        color: colourByPeer(theme),
      },
    },
  }
}

function percentileChart(results: Results, workload: Workload, load: number, theme: Theme): Chart | undefined {
  const values = results.peers.flatMap((peer) =>
    PERCENTILES.flatMap((share) => {
      const ms = medianOf(peer, workload, tailName(load, share))
      return ms === undefined ? [] : [{ peer: peer.title, percentile: `${Number((share * 100).toFixed(2))} %`, ms }]
    }),
  )
  if (values.length === 0) return undefined
  const isFraction = workload.kind === 'steady'
  const title = `${workload.title}, at ${isFraction ? `${load * 100} % of the most` : `${formatWhole(load)} records/s`}`
  return {
    name: `figure-${workload.name}-${isFraction ? load * 100 : load}`,
    title,
    alternative: `Latency by percentile, ${title}`,
    specification: linesByPeer(theme, title, values, {
      x: { field: 'percentile', type: 'ordinal', sort: null, title: 'of the records are no slower' },
      y: { field: 'ms', type: 'quantitative', scale: { type: 'log' }, title: 'ms' },
      mark: { point: true },
      isLessBetter: true,
    }),
  }
}

/** Plots the rate and memory of a long run over time. */
function courseCharts(results: Results, workload: Workload, theme: Theme): (Chart | undefined)[] {
  const runs = results.peers.flatMap((peer) => {
    const run = workloadOf(peer, workload.name)?.rounds.find((round) => round !== null)
    return run ? [{ peer: peer.title, run }] : []
  })
  const rates = runs.flatMap(({ peer, run }) =>
    ratesOf(run).map((value, index) => ({ peer, minutes: ((index + 1) * run.sampleMs) / MINUTE_MS, value })),
  )
  const memory = runs.flatMap(({ peer, run }) =>
    (run.course ?? []).map(({ seconds, residentBytes }) => ({
      peer,
      minutes: (seconds * 1000) / MINUTE_MS,
      value: residentBytes / 2 ** 20,
    })),
  )
  return [
    courseChart(rates, workload, theme, { name: 'rate', title: 'records/s' }),
    courseChart(memory, workload, theme, { name: 'memory', title: 'MiB of memory', isLessBetter: true }),
  ]
}

const MINUTE_MS = 60_000

function courseChart(
  values: { peer: string; minutes: number; value: number }[],
  workload: Workload,
  theme: Theme,
  { name, title, isLessBetter }: { name: string; title: string; isLessBetter?: boolean },
): Chart | undefined {
  if (values.length === 0) return undefined
  return {
    name: `figure-${workload.name}-${name}`,
    title: `${workload.title}: ${title}`,
    alternative: `${title} over time, ${workload.title}`,
    specification: linesByPeer(theme, `${workload.title}: ${title}`, values, {
      x: { field: 'minutes', type: 'quantitative', title: 'minutes' },
      y: { field: 'value', type: 'quantitative', title },
      isLessBetter,
    }),
  }
}
