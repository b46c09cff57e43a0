/** Builds the plots as Vega-Lite specifications. */
import { median } from '../../figure.js'
import type { PeerResults, Results } from '../results.js'
import { compare, ratesOf, workloadOf } from '../statistics.js'
import { PAYLOAD_WORKLOADS, SCALING_WORKLOADS, TOPIC_WORKLOADS, type Workload } from '../workload.js'
import { BAR_STEP, type Chart, COLOURS, colourByPeer, frame, isInColour, linesByPeer, type Theme } from './chart.js'
import { figureCharts } from './figure-charts.js'

export function chartsOf(results: Results, theme: Theme): Chart[] {
  const { workloads } = results.settings
  const bars = workloads
    .filter((workload) => workload.kind === 'rate' && !isLine(workload))
    .map((workload) => barChart(results, workload, theme))
  const overTime = workloads
    .filter(({ name }) => name === 'none-10' || name === 'each-10')
    .map((workload) => timeChart(results, workload, theme))
  const lines = [scalingChart(results, theme), payloadChart(results, theme), topicChart(results, theme)]
  return [...bars, ...figureCharts(results, theme), ...overTime, ...lines].filter((chart) => chart !== undefined)
}

/** Whether the workload is one point of a line chart, and so has no chart of its own. */
const isLine = (workload: Workload): boolean =>
  [...SCALING_WORKLOADS, ...PAYLOAD_WORKLOADS, ...TOPIC_WORKLOADS].some(({ name }) => name === workload.name)

interface Rate {
  peer: string
  rate: number
  least: number
  most: number
}

/** Median, minimum and maximum rate of each measured peer, fastest first. */
export function ratesByPeer(results: Results, workload: string): Rate[] {
  return results.peers
    .flatMap((peer) => {
      const rounds = workloadOf(peer, workload)?.rounds ?? []
      const found = compare(rounds, [], ({ recordsPerSecond }) => recordsPerSecond)
      if (found === undefined) return []
      return [{ peer: peer.title, rate: found.median, least: found.least, most: found.most }]
    })
    .sort((left, right) => right.rate - left.rate)
}

function barChart(results: Results, workload: Workload, theme: Theme): Chart | undefined {
  const values = ratesByPeer(results, workload.name)
  if (values.length === 0) return undefined
  const y = { field: 'peer', type: 'nominal', sort: null, title: null }
  const x = { field: 'rate', type: 'quantitative', title: 'records/s (median; line: slowest to fastest round)' }
  return {
    name: `rate-${workload.name}`,
    title: workload.title,
    alternative: `Records per second, ${workload.title}: ${values.map(({ peer: name, rate }) => `${name} ${Math.round(rate)}`).join(', ')}`,
    specification: {
      ...frame(theme, workload.title),
      height: { step: BAR_STEP },
      data: { values },
      layer: [
        {
          mark: { type: 'bar' },
          encoding: { y, x, color: colourByPeer(theme) },
        },
        {
          mark: { type: 'rule', color: COLOURS[theme].text },
          encoding: { y, x: { ...x, field: 'least' }, x2: { field: 'most' } },
        },
      ],
    },
  }
}

function timeChart(results: Results, workload: Workload, theme: Theme): Chart | undefined {
  const values = results.peers
    .filter(({ title }) => isInColour(title))
    .flatMap((peer) => samplesOf(peer, workload.name).map((sample) => ({ ...sample, peer: peer.title })))
  if (values.length === 0) return undefined
  return {
    name: `time-${workload.name}`,
    title: `${workload.title}: throughput over time`,
    alternative: `Throughput over time of ${[...new Set(values.map(({ peer }) => peer))].join(', ')}, ${workload.title}`,
    specification: linesByPeer(theme, `${workload.title}: throughput over time`, values, {
      x: { field: 'seconds', type: 'quantitative', title: 'seconds' },
      y: { field: 'rate', type: 'quantitative', title: 'records/s' },
      mark: { interpolate: 'monotone' },
    }),
  }
}

/** The samples of the round whose rate is closest to the median. */
function samplesOf(peer: PeerResults, workload: string): { seconds: number; rate: number }[] {
  const rounds = (workloadOf(peer, workload)?.rounds ?? []).filter((round) => round !== null)
  if (rounds.length === 0) return []
  const middle = median(rounds.map(({ recordsPerSecond }) => recordsPerSecond))
  const distance = ({ recordsPerSecond }: { recordsPerSecond: number }): number => Math.abs(recordsPerSecond - middle)
  const round = rounds.reduce((best, other) => (distance(other) < distance(best) ? other : best))
  return ratesOf(round).map((rate, index) => ({ seconds: ((index + 1) * round.sampleMs) / 1000, rate }))
}

function scalingChart(results: Results, theme: Theme): Chart | undefined {
  const points = SCALING_WORKLOADS.flatMap(({ name, producers }) =>
    ratesByPeer(results, name).map(({ peer, rate }) => ({ peer, x: producers, y: rate })),
  )
  return lineChart(points, theme, { name: 'scaling', title: 'no fsync, by producers', x: 'producers', y: 'records/s' })
}

function payloadChart(results: Results, theme: Theme): Chart | undefined {
  const points = PAYLOAD_WORKLOADS.flatMap(({ name, payload }) =>
    ratesByPeer(results, name).map(({ peer, rate }) => ({ peer, x: payload.most, y: (rate * payload.most) / 1e6 })),
  )
  const titles = { title: 'no fsync, 2 producers, by size of the payload', x: 'bytes of a payload', y: 'MB/s' }
  return lineChart(points, theme, { name: 'payloads', ...titles })
}

/** Plots the rate by topic count. Only the peers that ran the many-topic workloads are included. */
function topicChart(results: Results, theme: Theme): Chart | undefined {
  const many = TOPIC_WORKLOADS.flatMap(({ name, topicsEach = 1 }) =>
    ratesByPeer(results, name).map(({ peer, rate }) => ({ peer, x: topicsEach, y: rate })),
  )
  const one = ratesByPeer(results, SCALING_WORKLOADS[0].name)
    .filter(({ peer }) => many.some((point) => point.peer === peer))
    .map(({ peer, rate }) => ({ peer, x: 1, y: rate }))
  const titles = { title: 'no fsync, 1 producer, by topics that it writes to in turn', x: 'topics', y: 'records/s' }
  return lineChart([...one, ...many], theme, { name: 'topics', ...titles })
}

function lineChart(
  values: { peer: string; x: number; y: number }[],
  theme: Theme,
  { name, title, x, y }: { name: string; title: string; x: string; y: string },
): Chart | undefined {
  if (values.length === 0) return undefined
  return {
    name,
    title,
    alternative: `${y}, ${title}`,
    specification: linesByPeer(theme, title, values, {
      x: { field: 'x', type: 'quantitative', scale: { type: 'log', base: 2 }, title: x },
      y: { field: 'y', type: 'quantitative', title: y },
      mark: { point: true },
    }),
  }
}
