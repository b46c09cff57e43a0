// Mutation rules for the console.

import { foundIn } from './world-rule.mjs'

const coverage = foundIn('@console/coverage', 'console: ')
const filter = foundIn('@console/filter', 'console: ')

/** @type {import('./world-rule.mjs').WorldRule[]} */
export const CONSOLE_RULES = [
  coverage('in proportion to its slices', "a slice changes only its own partition's coverage", [
    '@console/records/search',
    '«coverage.add(part.covered)»',
    '[...coverage.ranges(), part.covered].forEach((range) => coverage.add(range))',
  ]),
  coverage('in proportion to its slices', 'a search of many partitions reports its progress less often', [
    '@console/records/search',
    '«Math.ceil(wanted.length / PARTITIONS_PER_SLICE)»',
    '1',
  ]),
  coverage('in proportion to its slices', 'the covered ranges are not copied for each slice', [
    '@console/records/coverage',
    'return «{ starts, bounds }»',
    '({ starts: [...starts], bounds: [...bounds] })',
  ]),
  filter('in proportion to the record', 'a string that is cut off is scanned once', [
    '@console/records/filter',
    'const code = «text.charCodeAt(at)»',
    // As a regular expression does: look for the end of a string from every quote, even an escaped one.
    `((from) => {
      for (let end = from + 1; text[from] === '"' && end < text.length && text.charCodeAt(end) !== QUOTE; end++) if (text[end] === '\\\\') end++
      return text.charCodeAt(at)
    })(text[at] === '\\\\' ? at + 1 : at)`,
  ]),
]
