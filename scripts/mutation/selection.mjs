// Chooses the mutants of one run, and writes the commands that repeat it. It is pure, so a machine without stored state needs only the date.
//
// A mutant's part depends only on its own id and the number of parts. Adding or removing other mutants therefore cannot make it miss its turn,
// unless the number of parts changes.

import { createHash } from 'node:crypto'

/**
 * @typedef {{ suite: string, id: string }} Named
 * @typedef {{ number: number, count: number }} Part `number` is from 1 to `count`
 */

/** The CPU time to allow for a mutant. The average is about 6 s, and the rest is a margin for uneven parts. */
const MUTANT_SECONDS = 8
/** The CPU time that every part spends on copying trees, and on running the engine's tests without a mutant. */
const SETUP_SECONDS = 600
const DAY_MS = 86_400_000

/** A short name for one mutant, which needs no quotes in a shell. @param {Named} mutant */
export const keyOf = ({ suite, id }) => createHash('sha256').update(`${suite} ${id}`).digest('hex').slice(0, 10)

/**
 * Splits the mutants into parts that take about `minutes` each, and returns the part of the day (UTC). Consecutive days get consecutive parts.
 *
 * @param {{ mutants: number, minutes: number, jobs: number, dateMs: number }} run
 * @returns {Part}
 */
export function partOfDay({ mutants, minutes, jobs, dateMs }) {
  const seconds = 60 * minutes * jobs
  // A run that is too short for its setup overruns, because it would otherwise try no mutant.
  const usableSeconds = Math.max(seconds - SETUP_SECONDS, seconds / 2)
  const count = Math.max(Math.ceil((mutants * MUTANT_SECONDS) / usableSeconds), 1)
  return { number: (Math.floor(dateMs / DAY_MS) % count) + 1, count }
}

/** Parses `I/N`. Returns undefined unless I is from 1 to N. @param {string} text @returns {Part | undefined} */
export function parsePart(text) {
  const [, number, count] = (/^([1-9]\d*)\/(\d+)$/.exec(text) ?? []).map(Number)
  return number <= count ? { number, count } : undefined
}

/** @param {Named} mutant @param {Part} part */
export const isInPart = (mutant, { number, count }) => Number.parseInt(keyOf(mutant), 16) % count === number - 1

/** @param {string} word */
const quoted = (word) => (/^[\w,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`)

/** The command line for these options. Those that are undefined or false are left out. @param {Record<string, string | boolean | undefined>} options */
export function commandOf(options) {
  const words = Object.entries(options).flatMap(([name, value]) => {
    if (typeof value === 'string') return [`--${name}`, quoted(value)]
    return value ? [`--${name}`] : []
  })
  return `npm run faults mutants -- ${words.join(' ')}`
}
