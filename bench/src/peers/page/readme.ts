/** Generates the README's excerpt of the results (the headline table and one plot), which goes between two markers. */
import { CURRENT } from '../peer/walrus-node.js'
import type { Results } from '../results.js'
import type { Chart } from './chart.js'
import { headlineTable, legendOf } from './headline.js'
import { picture } from './markdown.js'
import { machineWords } from './sections.js'

const BEGIN = '<!-- benchmarks: written by npm run bench:peers -->'
const END = '<!-- benchmarks: end -->'

const PLOT = 'rate-none-10'

/**
 * Returns '' if no figure was compared.
 * `docs` is the page's folder relative to the README, and `plots` is relative to `docs`.
 */
export function readmePartOf(results: Results, charts: readonly Chart[], docs: string, plots: string): string {
  const headline = headlineTable(results, CURRENT, false)
  if (headline === '') return ''
  const { least, most } = results.settings.workloads[0].payload
  const plot = charts.filter(({ name }) => name === PLOT).map((chart) => picture(chart, `${docs}/${plots}`))
  return [
    `Measured side by side with records of ${least} to ${most} bytes ([method and all results](${docs}/benchmarks.md)).\n${machineWords(results.machine)}`,
    headline,
    legendOf(headline),
    ...plot,
  ].join('\n\n')
}

/** Replaces the text between the markers. Returns the README unchanged if it has no markers or `part` is empty. */
export function withReadmePart(readme: string, part: string): string {
  const from = readme.indexOf(BEGIN)
  const end = readme.indexOf(END, from)
  if (part === '' || from < 0 || end < 0) return readme
  return `${readme.slice(0, from + BEGIN.length)}\n\n${part}\n\n${readme.slice(end)}`
}
