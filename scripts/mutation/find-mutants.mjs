// Finds the places to mutate in the built code: the engine's syncs, checksum checks and bounds checks, and the code that rules quote.
// Each place becomes a switch, so one build holds all mutants. WALRUS_MUTANT selects one by its number.

import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join, posix } from 'node:path'
import { root } from '../prepare.mjs'
import { LEASE_RULES } from './lease-rules.mjs'
import { RAFT_RULES } from './raft-rules.mjs'

/**
 * A `call` is skipped, a `refusal` (a rejecting condition) becomes false, a `proof` (a validity check) becomes true, and a `rule`
 * is replaced by the code in `instead`.
 *
 * @typedef {'call' | 'refusal' | 'proof' | 'rule'} Kind
 * @typedef {{ file: string, line: number, what: string, from: number, to: number, kind: Kind, instead?: string }} Mutant
 */

/** These wrappers only forward sync calls, so their syncs are not mutated. */
const FORWARDING = ['compression/compressed-file.js', 'storage/bounded-file-system.js']
const CHECKED = [
  'cursor/cursor.js',
  'format/batch.js',
  'format/gaps-file.js',
  'format/index-file.js',
  'format/partition-state.js',
  'format/producers-file.js',
  'format/record.js',
  'format/segment-header.js',
  'segment/gaps.js',
  'segment/scan.js',
  'segment/seal.js',
  'segment/segment-reader.js',
  'log/recovery/truncate-torn-tail.js',
  'log/recovery/lost-header.js',
  'log/recovery/partition-recovery.js',
  'log/producers/producer-recovery.js',
  'log/producers/producer-registry.js',
  'log/producers/idempotence.js',
  'log/recovery/recovered-segment.js',
  'log/topics/topic-file.js',
  'log/topics/topic-store.js',
]
/** Checks that are not the condition of an `if`. @type {[string, string, Kind][]} */
const OTHER_CHECKS = [
  [
    'format/batch.js',
    'batchChecksum(region, at) === region.hash(at + BATCH_CHECKSUM_FROM, at + batchLength(region, at))',
    'proof',
  ],
  ['format/index-file.js', '(offset < offsetEnd && position < positionEnd)', 'proof'],
  ['format/record.js', 'parts.next <= end', 'proof'],
  ['segment/scan.js', 'batchBaseOffset(region, at) === offset', 'proof'],
  ['segment/scan.js', 'batchBaseOffset(this.region, this.at) >= offset', 'proof'],
  ['segment/segment-reader.js', 'expected === found', 'proof'],
  ['log/recovery/partition-recovery.js', 'rewrite(file, 0, Math.min(SEGMENT_HEADER_BYTES, dataBytes))', 'call'],
  ['log/recovery/partition-recovery.js', 'rewrite(file, position, dataBytes)', 'call'],
  ['log/topics/topic-file.js', 'check === checkOf(settings)', 'proof'],
]
/** The path of a built file from the root. `@command/text-protocol/ask.js` names its package. @param {string} file */
export const builtFile = (file) =>
  file.startsWith('@') ? file.replace(/^@(\w+)/, 'packages/$1/dist') : join('packages', packageOf(file), 'dist', file)

/** @param {string} file */
function packageOf(file) {
  return (
    ['cluster', 'actors', 'store', 'kafka'].find((name) =>
      existsSync(join(root, 'packages', name, 'src', file.replace(/\.js$/, '.ts'))),
    ) ?? 'core'
  )
}

/** @param {string} file @param {string} text @returns {Mutant[]} */
function syncsOf(file, text) {
  /** @type {Mutant[]} */
  const mutants = []
  for (const match of text.matchAll(
    /^[^\n]*?([\w.#!?]*\b(?:sync|#syncEntry|syncDirectory|fdatasyncSync|fsyncSync)\([^;\n]*\));/gm,
  )) {
    if (/^\s*(\/\/|\*)/.test(match[0])) continue
    const from = match.index + match[0].lastIndexOf(match[1])
    const to = from + match[1].length
    mutants.push({ file, line: lineOf(text, from), what: `without ${match[1]}`, from, to, kind: 'call' })
  }
  return mutants
}

/** One mutant for each operand of each condition that rejects its input. @param {string} file @param {string} text @returns {Mutant[]} */
function checksOf(file, text) {
  /** @type {Mutant[]} */
  const mutants = []
  for (const match of text.matchAll(/\bif \(/g)) {
    const from = match.index + match[0].length
    const to = closing(text, from)
    if (!/^\)\s*\{?\s*(throw\b|return (undefined|false|'|corrupt)|damage = )/.test(text.slice(to, to + 60))) continue
    for (const [start, end] of operands(text, from, to)) {
      const what = `without "${text.slice(start, end).replace(/\s+/g, ' ')}"`
      mutants.push({ file, line: lineOf(text, start), what, from: start, to: end, kind: 'refusal' })
    }
  }
  return mutants
}

/** @param {string} text @param {number} from */
function closing(text, from) {
  for (let at = from, depth = 0; ; at++) {
    if (text[at] === '(') depth++
    else if (text[at] === ')' && depth-- === 0) return at
  }
}

/** Splits a condition at its top-level `||` operators. @param {string} text @param {number} from @param {number} to */
function operands(text, from, to) {
  const parts = []
  let start = from
  for (let at = from, depth = 0; at < to; at++) {
    if ('([{'.includes(text[at])) depth++
    else if (')]}'.includes(text[at])) depth--
    else if (depth === 0 && text.startsWith('||', at)) {
      parts.push([start, at])
      start = at + 2
    }
  }
  parts.push([start, to])
  return parts.map(([partFrom, partTo]) => {
    const part = text.slice(partFrom, partTo)
    return [partFrom + part.length - part.trimStart().length, partTo - part.length + part.trimEnd().length]
  })
}

/** @param {string} text @param {number} at */
const lineOf = (text, at) => text.slice(0, at).split('\n').length

/** @param {string} file @param {string} text @param {string[]} stale @returns {Mutant[]} */
function otherChecksOf(file, text, stale) {
  return OTHER_CHECKS.filter(([of]) => of === file).flatMap(([, check, kind]) => {
    const from = text.indexOf(check)
    if (from === -1) stale.push(`${file} no longer has "${check}", which find-mutants.mjs quotes`)
    const to = from + check.length
    return from === -1 ? [] : { file, line: lineOf(text, from), what: `without "${check}"`, from, to, kind }
  })
}

/**
 * The range of the part between « and », for each match of a quote. Line breaks, indentation and comments that begin a line are ignored.
 *
 * @param {string} text @param {string} quote @returns {[number, number][]}
 */
export function findQuote(text, quote) {
  const code = text.replace(/^ *(\/\/.*|\/\*[\s\S]*?\*\/)/gm, (comment) => ' '.repeat(comment.length))
  const [before, marked, after] = quote
    .split(/[«»]/)
    .map((part) => part.replace(/[$()*+.?[\\\]^{|}]/g, '\\$&').replace(/\s+/g, '\\s+'))
  return [...code.matchAll(new RegExp(`(${before})(${marked})${after}`, 'g'))].map((match) => {
    const from = match.index + match[1].length
    return [from, from + match[2].length]
  })
}

/**
 * Finds the code that rules quote. A quote that does not match exactly once is reported in `stale`, or throws without that list.
 *
 * @param {string} folder @param {[string, string, string, string][]} rules @param {string[]} [stale] @returns {Mutant[]}
 */
export const rulesOf = (folder, rules, stale) =>
  rules.flatMap(([rule, name, place, instead]) => {
    const file = posix.join(folder, `${name}.js`)
    const text = read(file)
    const matches = findQuote(text, place)
    if (matches.length !== 1) {
      const problem = `${builtFile(file)} ${text ? `has ${matches.length} matches of` : 'is missing, for'} ${JSON.stringify(place)}`
      if (stale === undefined) throw new Error(problem)
      stale.push(folder ? `${rule}: ${problem}` : problem)
      return []
    }
    const [[from, to]] = matches
    return { file, line: lineOf(text, from), what: `without "${rule}"`, from, to, kind: 'rule', instead }
  })

/** @type {Map<string, string>} */
const texts = new Map()

/** The cached text of a built file, or '' if it is missing. @param {string} file */
function read(file) {
  const path = join(root, builtFile(file))
  const text = texts.get(file) ?? (existsSync(path) ? readFileSync(path, 'utf8') : '')
  texts.set(file, text)
  return text
}

const filesOfCore = () =>
  readdirSync(join(root, 'packages/core/dist'), { recursive: true, encoding: 'utf8' })
    .map((file) => file.replaceAll('\\', '/'))
    .filter((file) => file.endsWith('.js') && !file.endsWith('.bundle.js') && !FORWARDING.includes(file))
    .sort()

/** The engine's mutants. @param {string[]} stale collects the entries that no longer match the code @returns {Mutant[]} */
export function findMutants(stale) {
  for (const file of new Set([...FORWARDING, ...CHECKED]))
    if (read(file) === '') stale.push(`${file} is missing, which find-mutants.mjs lists`)
  return [
    ...filesOfCore().flatMap((file) => syncsOf(file, read(file))),
    ...CHECKED.flatMap((file) => [...checksOf(file, read(file)), ...otherChecksOf(file, read(file), stale)]),
    ...rulesOf('replication', LEASE_RULES, stale),
    ...rulesOf('raft', RAFT_RULES, stale),
  ]
}

/** The code to insert before and after a mutated expression. @type {Record<Kind, (number: number, instead?: string) => [string, string]>} */
const SWITCHES = {
  call: (number) => [`(mutantOf(${number}, true) ? void 0 : `, ')'],
  refusal: (number) => [`mutantOf(${number}, (`, '), false)'],
  proof: (number) => [`!mutantOf(${number}, !(`, '), false)'],
  rule: (number, instead) => [`(mutantOf(${number}, true) ? ${instead} : (`, '))'],
}

/** Prepended to each mutated file: the state that all files share. */
const HEAD = `const mutants = (globalThis.walrusMutants ??= { chosen: Number(process.env.WALRUS_MUTANT ?? 0), reached: [] });`
/** Appended to each mutated file. Records that the mutant would have made a difference, and applies it if it is the chosen one. */
const SWITCH = `
function mutantOf(number, matters, without) {
  if (matters) mutants.reached[number] = true
  if (mutants.chosen === number) return without ?? true
  return without === undefined ? false : matters
}
`

/**
 * The built files with a switch at each place. Places with the same number are switched together.
 *
 * @param {(Mutant & { number: number })[]} mutants
 * @returns {Map<string, string>} the new text, by path from the root
 */
export function withSwitches(mutants) {
  const changed = new Map()
  // Rules may name one file with and without its package.
  const paths = mutants.map(({ file }) => builtFile(file))
  for (const path of new Set(paths)) {
    const own = mutants.filter((_, index) => paths[index] === path)
    /** @type {[number, string][]} */
    const insertions = []
    for (const mutant of own) {
      const [before, after] = SWITCHES[mutant.kind](mutant.number, mutant.instead)
      insertions.push([mutant.from, before], [mutant.to, after])
    }
    let text = read(own[0].file)
    for (const [at, piece] of insertions.sort(([left], [right]) => right - left))
      text = text.slice(0, at) + piece + text.slice(at)
    changed.set(path, HEAD + text + SWITCH)
  }
  return changed
}
