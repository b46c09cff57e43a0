// Decides whether the quotes in a CSV file enclose fields or are ordinary characters.

import { type Quote, RULES } from '../layout.js'
import { hasOpenQuote, ROWS_MAX, rowSpans } from './rows.js'

/**
 * In tab-separated files, spreadsheets use quotes to enclose fields, but databases treat them as ordinary characters. A file is assumed to
 * come from a database if it has an unclosed quote and all its lines have the same number of fields.
 */
export function quoteOf(bytes: Buffer, from: number, to: number, separator: string): Quote {
  if (separator !== '\t') return 'around'
  const lines = rowSpans(bytes, from, to, { separator, quote: 'none', isSpaced: false, rules: RULES.latest }, ROWS_MAX)
  const widths: number[] = []
  let isOpen = false
  for (let index = 0; index < lines.length; index += 2) {
    const line = bytes.subarray(lines[index], lines[index + 1])
    widths.push(line.toString('latin1').split(separator).length)
    isOpen ||= hasOpenQuote(line, { separator, rules: RULES.latest })
  }
  if (!isOpen) return 'line'
  return widths.every((width) => width === widths[0]) ? 'none' : 'around'
}
