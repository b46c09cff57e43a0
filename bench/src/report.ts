import type { Case } from './cases/case.js'
import type { Figure } from './figure.js'
import type { ThreadProfile } from './profiler.js'

const FUNCTIONS_MAX = 12
const SHARE_MIN = 0.01
const HEADINGS = ['figure', 'value', 'unit', 'baseline', 'ratio', 'spread', 'target', 'reached']

/** Formats the figures as a table, followed by their baselines and notes. */
export function formatTable(figures: readonly Figure[]): string {
  const rows = figures.map((figure) => [
    figure.name,
    formatNumber(figure.value),
    figure.unit,
    figure.baseline === null ? '' : formatNumber(figure.baseline),
    figure.ratio === null ? '' : formatRatio(figure.ratio),
    figure.spread === null ? '' : figure.spread.map(figure.on === 'ratio' ? formatRatio : formatNumber).join('..'),
    figure.target === null ? '' : `${figure.bound} ${figure.target}${figure.on === 'value' ? ` ${figure.unit}` : ''}`,
    figure.reached === null ? '' : figure.reached ? 'yes' : 'NO',
  ])
  const widths = HEADINGS.map((heading, column) => Math.max(heading.length, ...rows.map((row) => row[column].length)))
  const isNumber = [false, true, false, true, true, true, true, false]
  const line = (cells: readonly string[]): string =>
    cells
      .map((cell, column) => (isNumber[column] ? cell.padStart(widths[column]) : cell.padEnd(widths[column])))
      .join('  ')
      .trimEnd()
  return [
    line(HEADINGS),
    line(widths.map((width) => '-'.repeat(width))),
    ...rows.map(line),
    '',
    ...formatNotes(figures),
  ].join('\n')
}

function formatNotes(figures: readonly Figure[]): string[] {
  const lines: string[] = []
  for (const { name, against, note } of figures) {
    const parts = [against === null ? undefined : `baseline: ${against}`, note].filter((part) => part !== undefined)
    if (parts.length > 0) lines.push(`${name}: ${parts.join('; ')}`)
  }
  const missed = figures.filter(({ reached }) => reached === false).map(({ name }) => name)
  if (missed.length === 0) return lines
  const cases = [...new Set(missed.map((name) => name.split('/')[0]))]
  lines.push('', `Not reached: ${missed.join(', ')}. To profile: npm run bench -- --profile ${cases.join(' | ')}`)
  return lines
}

export function formatProfile({ thread, seconds, functions }: ThreadProfile): string {
  const lines = functions
    .filter(({ share }) => share >= SHARE_MIN)
    .slice(0, FUNCTIONS_MAX)
    .map(({ name, place, share }) => `${(share * 100).toFixed(1).padStart(6)} %  ${name}  ${place}`)
  return [`${thread}: ${seconds.toFixed(2)} s`, ...lines].join('\n')
}

/** A table for a benchmark page. All but the first `labels` columns are aligned right. */
export function formatMarkdownTable(headings: string[], rows: string[][], labels = 1): string {
  const rule = headings.map((_, column) => (column < labels ? '---' : '---:'))
  return [headings, rule, ...rows].map((cells) => `| ${cells.join(' | ')} |\n`).join('')
}

/** A ratio for a benchmark page, with its range. */
export function formatRatioCell({ ratio, spread }: Figure): string {
  return `${formatRatio(ratio!)} (${spread!.map(formatRatio).join(' to ')})`
}

/** Like `formatRatioCell`, but bold if it is a loss. */
export function formatLossCell(figure: Figure, better: 'more' | 'less'): string {
  const isLoss = better === 'more' ? figure.ratio! < 1 : figure.ratio! > 1
  return isLoss ? formatRatioCell(figure).replace(/\S+/, '**$&**') : formatRatioCell(figure)
}

export function formatList(cases: readonly Case[]): string {
  const width = Math.max(...cases.map(({ name }) => name.length))
  return cases.map(({ name, about }) => `${name.padEnd(width)}  ${about}`).join('\n')
}

export function formatNumber(value: number): string {
  const size = Math.abs(value)
  if (size >= 100) return Math.round(value).toLocaleString('en-US')
  if (size >= 10) return value.toFixed(1)
  return value.toFixed(size >= 1 ? 2 : 3)
}

export function formatRatio(ratio: number): string {
  return ratio < 1 ? ratio.toFixed(2) : ratio < 100 ? ratio.toPrecision(3) : ratio.toFixed(0)
}
