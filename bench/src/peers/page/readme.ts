/** Generates the README's excerpt of the results (five figures and one plot), which goes between two markers. */
import type { Results } from '../results.js'
import { compare, roundsOf } from '../statistics.js'
import { formatRatio } from '../table.js'
import type { Chart } from './chart.js'
import { type Goal, hardestOf, numberOf, rivalsOf, verdictsOf } from './goals.js'
import { picture, table } from './markdown.js'
import { machineWords } from './sections.js'

const BEGIN = '<!-- benchmarks: written by npm run bench:peers -->'
const END = '<!-- benchmarks: end -->'

const PLOT = 'rate-none-10'
const FIGURES: readonly Pick<Goal, 'workload' | 'what' | 'of'>[] = [
  { workload: 'each-10', what: 'records/s, 10 producers, synced', of: 'recordsPerSecond' },
  { workload: 'none-10', what: 'records/s, 10 producers, not synced', of: 'recordsPerSecond' },
  { workload: 'each-1-wait', what: 'records/s, one producer awaiting each sync', of: 'recordsPerSecond' },
  { workload: 'none-10', what: 'records/s read back', of: 'replayPerSecond' },
  { workload: 'tail', what: 'p99 ms from append to reader, at 70 % load', of: 'latency' },
]

/**
 * Shows each of our figures beside that of the best peer. Returns '' if no figure was measured.
 * `docs` is the page's folder relative to the README, and `plots` is relative to `docs`.
 */
export function readmePartOf(results: Results, charts: readonly Chart[], docs: string, plots: string): string {
  const peers = rivalsOf(results)
  const goals = FIGURES.map((figure) => ({ ...figure, against: peers.map(({ name }) => name), atLeast: 1 }))
  const titles = new Map(peers.map(({ name, title }) => [name, title]))
  const rows = hardestOf(verdictsOf(results, goals)).map(({ goal, peer, ratio, spread }) => [
    goal.what,
    ownFigure(results, goal),
    titles.get(peer) ?? peer,
    `${formatRatio(ratio)} (${spread.map(formatRatio).join('..')})`,
  ])
  if (rows.length === 0) return ''
  const { least, most } = results.settings.workloads[0].payload
  const plot = charts.filter(({ name }) => name === PLOT).map((chart) => picture(chart, `${docs}/${plots}`))
  return [
    `Measured side by side with records of ${least} to ${most} bytes ([method and all results](${docs}/benchmarks.md)).\n${machineWords(results.machine)}`,
    table(['workload', results.peers[0].title, 'best alternative', 'times better: median (range)'], rows),
    ...plot,
  ].join('\n\n')
}

/** The median of the rounds, to three significant digits. */
function ownFigure(results: Results, { workload, of }: Goal): string {
  const own = compare(roundsOf(results, results.peers[0].name, workload), [], numberOf(of))
  return own === undefined ? '' : Number(own.median.toPrecision(3)).toLocaleString('en-US')
}

/** Replaces the text between the markers. Returns the README unchanged if it has no markers or `part` is empty. */
export function withReadmePart(readme: string, part: string): string {
  const from = readme.indexOf(BEGIN)
  const end = readme.indexOf(END, from)
  if (part === '' || from < 0 || end < 0) return readme
  return `${readme.slice(0, from + BEGIN.length)}\n\n${part}\n\n${readme.slice(end)}`
}
