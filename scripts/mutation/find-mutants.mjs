// Where the storage engine syncs, checks and minds bounds, and where the copies of a partition and Raft peers keep to their rules
// (lease-rules.mjs, raft-rules.mjs): the places that scripts/mutation/mutants.mjs takes away, one at a time. All are
// switches in one build: what a place is to be without is chosen by WALRUS_MUTANT, its number, and whether that would have
// changed anything is noted, which tells the tests that can notice it.

import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join, posix } from 'node:path'
import { root } from '../prepare.mjs'
import { LEASE_RULES } from './lease-rules.mjs'
import { RAFT_RULES } from './raft-rules.mjs'

/**
 * `instead`: what stands in the place of a rule. `number`: that of its switch, where several places have one.
 *
 * @typedef {{ file: string, line: number, what: string, from: number, to: number, kind: Kind, instead?: string, number?: number }} Mutant
 */
/**
 * A call that is left out, a condition that refuses no more, a proof that is always given, or a rule in whose place something else stands.
 *
 * @typedef {'call' | 'refusal' | 'proof' | 'rule'} Kind
 */

const HANDING_ON = ['compression/compressed-file.js', 'storage/bounded-file-system.js']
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
  'log/recovery/cut-torn-tail.js',
  'log/recovery/lost-header.js',
  'log/recovery/partition-recovery.js',
  'log/producers/producer-recovery.js',
  'log/producers/producer-registry.js',
  'log/producers/idempotence.js',
  'log/recovery/recovered-segment.js',
  'log/topics/topic-file.js',
  'log/topics/topic-store.js',
]
/** Checks that are no condition of an `if`. @type {[string, string, Kind][]} */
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
  ['log/topics/topic-file.js', 'text === withCheck(settings)', 'proof'],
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
    /^[^\n]*?([\w.#!]*\b(?:sync|#syncEntry|syncDirectory|fdatasyncSync|fsyncSync)\([^;\n]*\));/gm,
  )) {
    if (/^\s*(\/\/|\*)/.test(match[0])) continue
    const from = match.index + match[0].lastIndexOf(match[1])
    const to = from + match[1].length
    mutants.push({ file, line: lineOf(text, from), what: `without ${match[1]}`, from, to, kind: 'call' })
  }
  return mutants
}

/** Each operand of each condition that leads to a refusal. @param {string} file @param {string} text @returns {Mutant[]} */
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

/** Parts between the outermost `||`. @param {string} text @param {number} from @param {number} to */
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

/** @param {string} file @param {string} text @returns {Mutant[]} */
function otherChecksOf(file, text) {
  return OTHER_CHECKS.filter(([of]) => of === file).map(([, check, kind]) => {
    const from = text.indexOf(check)
    if (from === -1)
      throw new Error(`${file} has no "${check}" any more; mend the list in scripts/mutation/find-mutants.mjs`)
    return { file, line: lineOf(text, from), what: `without "${check}"`, from, to: from + check.length, kind }
  })
}

/** @param {string} folder @param {[string, string, string, string][]} rules @returns {Mutant[]} */
export const rulesOf = (folder, rules) =>
  rules.map(([rule, name, place, instead]) => {
    const file = posix.join(folder, `${name}.js`)
    const text = read(file)
    const at = text.indexOf(place.replace(/[«»]/g, ''))
    if (at === -1 || text.includes(place.replace(/[«»]/g, ''), at + 1))
      throw new Error(`${file} has not one "${place}" any more; mend the list of rules in scripts`)
    const from = at + place.indexOf('«')
    const to = at + place.indexOf('»') - 1
    return { file, line: lineOf(text, from), what: `without "${rule}"`, from, to, kind: 'rule', instead }
  })

/** @type {Map<string, string>} */
const texts = new Map()

/** A built file as it is at the first call, whoever builds meanwhile. @param {string} file */
function read(file) {
  const text = texts.get(file) ?? readFileSync(join(root, builtFile(file)), 'utf8')
  texts.set(file, text)
  return text
}

/** But for those that hand calls on, and make nothing durable by themselves. */
const filesOfCore = () =>
  readdirSync(join(root, 'packages/core/dist'), { recursive: true, encoding: 'utf8' })
    .map((file) => file.replaceAll('\\', '/'))
    .filter((file) => file.endsWith('.js') && !file.endsWith('.bundle.js') && !HANDING_ON.includes(file))
    .sort()

/** @returns {(Mutant & { nth: number })[]} `nth`: which of those that take the same away from a file, from 1 on */
export function findMutants() {
  const mutants = [
    ...filesOfCore().flatMap((file) => syncsOf(file, read(file))),
    ...CHECKED.flatMap((file) => [...checksOf(file, read(file)), ...otherChecksOf(file, read(file))]),
    ...rulesOf('replication', LEASE_RULES),
    ...rulesOf('raft', RAFT_RULES),
  ]
  /** @type {Map<string, number>} */
  const seen = new Map()
  return mutants.map((mutant) => {
    const key = `${mutant.file} ${mutant.what}`
    const nth = (seen.get(key) ?? 0) + 1
    seen.set(key, nth)
    return { ...mutant, nth }
  })
}

/** What stands around the place, where its number is `number`. @type {Record<Kind, (number: number, instead?: string) => [string, string]>} */
const SWITCHES = {
  call: (number) => [`(mutantOf(${number}, true) ? void 0 : `, ')'],
  refusal: (number) => [`mutantOf(${number}, (`, '), false)'],
  proof: (number) => [`!mutantOf(${number}, !(`, '), false)'],
  rule: (number, instead) => [`(mutantOf(${number}, true) ? ${instead} : (`, '))'],
}

/** Most mutants there may be. */
const MUTANTS_MAX = 1024
/** Before a file's text: what all files share. */
const HEAD = `const mutants = (globalThis.walrusMutants ??= { chosen: Number(process.env.WALRUS_MUTANT ?? 0), mattered: new Uint8Array(${MUTANTS_MAX}) });`
/** Behind it. Notes where a mutant matters, and is one where it was chosen. */
const SWITCH = `
function mutantOf(number, matters, without) {
  if (matters) mutants.mattered[number] = 1
  if (mutants.chosen === number) return without ?? true
  return without === undefined ? false : matters
}
`

/**
 * The built files with all mutants in them as switches, the first of `mutants` as number 1.
 *
 * @param {Mutant[]} mutants
 * @returns {Map<string, string>} by name
 */
export function withSwitches(mutants) {
  const changed = new Map()
  for (const file of new Set(mutants.map((mutant) => mutant.file))) {
    /** @type {[number, string][]} */
    const insertions = []
    for (const [index, mutant] of mutants.entries()) {
      if (mutant.file !== file) continue
      const [before, behind] = SWITCHES[mutant.kind](mutant.number ?? index + 1, mutant.instead)
      insertions.push([mutant.from, before], [mutant.to, behind])
    }
    let text = read(file)
    for (const [at, piece] of insertions.sort(([left], [right]) => right - left))
      text = text.slice(0, at) + piece + text.slice(at)
    changed.set(file, HEAD + text + SWITCH)
  }
  return changed
}

/** @param {Mutant} mutant */
export const nameOf = ({ file, line, what }) => `${file.replace(/\.js$/, '')}:${line} ${what}`
