/** Builds the plots as Vega-Lite specifications. */
import { median } from '../../figure.js'
import type { PeerResults, Results } from '../results.js'
import { compare, ratesOf, workloadOf } from '../statistics.js'
import type { Workload } from '../workload.js'
import { BAR_STEP, type Chart, COLOURS, colourByPeer, frame, isInColour, linesByPeer, type Theme } from './chart.js'

export function chartsOf(results: Results, theme: Theme): Chart[] {
  const { workloads } = results.settings
  const bars = workloads.map((workload) => barChart(results, workload, theme))
  const overTime = workloads
    .filter(({ name }) => name === 'none-10' || name === 'each-10')
    .map((workload) => timeChart(results, workload, theme))
  return [...bars, ...overTime].filter((chart) => chart !== undefined)
}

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
    specification: linesByPeer(theme, `${workload.title}: throughput over time`, values),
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
