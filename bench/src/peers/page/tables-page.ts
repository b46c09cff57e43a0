import type { PeerResults, Results } from '../results.js'
import type { Measurement } from '../run/measure.js'
import { type Comparison, compare, roundsOf, workloadOf } from '../statistics.js'
import { formatWhole } from '../table.js'
import type { Workload } from '../workload.js'
import type { Chart } from './chart.js'
import { picture, table } from './markdown.js'
import { capital, isOf, joined, measuredOf, times } from './sections.js'

const MEBIBYTE = 2 ** 20
const MILLION = 1e6

export const TABLES_FILE = 'tables.md'
const TABLES_HEAD = `# Benchmarks: all tables

This page is generated together with [benchmarks.md](../benchmarks.md), which has the main plots, the other comparisons and the method.`

export function tablesOf(results: Results, charts: readonly Chart[]): string {
  return joined([
    TABLES_HEAD,
    ...measuredOf(results).map((workload) => tableSection(results, workload)),
    ...chartsBeside(results, charts).map((chart) => `## ${capital(chart.title)}\n\n${picture(chart, '.')}`),
    settingsSection(results),
  ])
}

function tableSection(results: Results, workload: Workload): string {
  return [`## ${capital(workload.title)}`, rateTable(results, workload), ...notRun(results, workload)].join('\n\n')
}

function rateTable(results: Results, workload: Workload): string {
  const ours = roundsOf(results, results.peers[0].name, workload.name)
  const rows = results.peers.flatMap((peer) => {
    const row = rowOf(peer, workload, ours)
    return row === undefined ? [] : [row]
  })
  return table(HEADINGS, rows)
}

const HEADINGS = [
  'peer',
  'records/s: median',
  'average',
  'maximum',
  'range',
  'ratio to ours',
  'MB/s',
  'replay/s',
  'ratio to ours',
  'CPU s per million records',
  'MB written per million records',
  'memory, MiB',
]

function rowOf(peer: PeerResults, workload: Workload, ours: readonly (Measurement | null)[]): string[] | undefined {
  const rounds = workloadOf(peer, workload.name)?.rounds ?? []
  const of = (number: (measurement: Measurement) => number | null): Comparison | undefined =>
    compare(rounds, ours, number)
  const rate = of(({ recordsPerSecond }) => recordsPerSecond)
  const replay = of(({ replayPerSecond }) => replayPerSecond)
  if (rate === undefined || replay === undefined) return undefined
  const middle = (number: (measurement: Measurement) => number | null, digits: number): string =>
    of(number)?.median.toFixed(digits) ?? ''
  return [
    peer.title,
    formatWhole(rate.median),
    formatWhole(rate.average),
    formatWhole(rate.most),
    `${formatWhole(rate.least)}..${formatWhole(rate.most)}`,
    times(rate.ratio),
    middle(({ bytes, seconds }) => bytes / seconds / MILLION, 1),
    formatWhole(replay.median),
    times(replay.ratio),
    middle(({ usage, records }) => usage && usage.cpuSeconds / (records / MILLION), 2),
    middle(({ usage, records }) => usage && usage.bytesDirtied / MILLION / (records / MILLION), 0),
    middle(({ usage }) => usage && usage.residentBytesMax / MEBIBYTE, 0),
  ]
}

function notRun(results: Results, { name }: Workload): string[] {
  const roundsMax = Math.max(...results.peers.map((peer) => workloadOf(peer, name)?.rounds.length ?? 0))
  const peersByReason = new Map<string, string[]>()
  for (const peer of results.peers) {
    const reason = whyNotRun(peer, name, roundsMax)
    if (reason !== undefined) peersByReason.set(reason, [...(peersByReason.get(reason) ?? []), peer.title])
  }
  const lines = [...peersByReason].map(([reason, titles]) => `- ${titles.join('; ')}: ${reason}`)
  return lines.length === 0 ? [] : [`Skipped in some or all rounds:\n\n${lines.join('\n')}`]
}

function whyNotRun(peer: PeerResults, workload: string, roundsMax: number): string | undefined {
  if (peer.missing !== undefined) return `not set up: ${peer.missing}`
  const { unable, rounds = [] } = workloadOf(peer, workload) ?? {}
  if (unable !== undefined) return unable
  const count = rounds.filter((round) => round !== null).length
  return count < roundsMax ? `${count} of ${roundsMax} rounds; the rest failed or were not run` : undefined
}

/** The charts that the main page does not show. */
function chartsBeside(results: Results, charts: readonly Chart[]): Chart[] {
  return charts.filter((chart) => !results.settings.workloads.some((workload) => isOf(workload, chart)))
}

function settingsSection({ peers }: Results): string {
  const rows = peers.map(({ title, workloads }) => {
    const settings = new Set(workloads.filter(({ unable }) => unable === undefined).map(({ settings: text }) => text))
    return [title, [...settings].join('; ')]
  })
  return `## Settings\n\n${table(['peer', 'settings, by workload'], rows)}`
}
