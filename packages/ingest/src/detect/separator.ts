// Decides which character separates the fields of a CSV file.

import { NEWLINE, skipSpace } from '../boundaries/boundaries.js'
import { RULES } from '../layout.js'
import type { Hints, InputHead } from './hints.js'
import { quoteOf } from './quote.js'
import { mostFrequent, rowsOf } from './rows.js'

export const SEPARATORS = [',', ';', '\t', '|']

/** Chooses the separator that occurs in the header. If none or several do, chooses the one that gives the most uniform rows. */
export function separatorOf({ bytes }: InputHead, from: number, to: number, { path }: Hints): string {
  const isTabbed = path?.toLowerCase().endsWith('.tsv') ?? false
  const candidates = isTabbed ? ['\t', ...SEPARATORS.filter((separator) => separator !== '\t')] : SEPARATORS
  const found = candidates.flatMap((separator) => {
    if (!bytes.includes(separator, from)) return []
    const quote = quoteOf(bytes, from, to, separator)
    const widths = rowsOf(bytes, from, to, { separator, quote, isSpaced: false, rules: RULES.latest }).map(
      ({ cells }) => cells.length,
    )
    const width = mostFrequent(widths)
    if (width < 2) return []
    const share = widths.filter((other) => other === width).length / widths.length
    return [{ separator, isInFirst: widths[0] > 1, width, share }]
  })
  const best = found.sort((left, right) => {
    return Number(right.isInFirst) - Number(left.isInFirst) || right.share - left.share || right.width - left.width
  })[0]
  return best?.separator ?? candidates[0]
}

/** Whether every separator in the first non-empty line is followed by a space. */
export function hasSpaces(bytes: Buffer, from: number, separator: string): boolean {
  const start = skipSpace(bytes, from, bytes.length)
  const end = bytes.indexOf(NEWLINE, start)
  const fields = bytes.toString('latin1', start, end === -1 ? bytes.length : end).split(separator)
  return fields.length > 1 && fields.slice(1).every((field) => field.startsWith(' '))
}
