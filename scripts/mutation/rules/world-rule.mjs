// Helpers for defining rules. A place is either the name of a rule in lease-rules.mjs, or a `Place` with a path relative to a package's `dist`.

import { LEASE_RULES } from '../lease-rules.mjs'

/** The file, the quoted code, and what replaces the part between « and ». @typedef {[string, string, string]} Place */
/**
 * `test`: the file (see `testFile`) and a part of the title of the test that detects the mutant. Without a test, seeds of
 * `story` are run. The default story is a cluster with text-protocol clients.
 *
 * @typedef {'world' | 'securing' | 'programs' | 'limits' | 'bank' | 'transactions' | 'queues' | 'sinks' | 'store' | 'kafka' | 'kafkaTransactions'} Story
 * @typedef {{ name: string, places: Place[], test?: [string, string], story?: Story }} WorldRule
 */

/**
 * The path of a rule's test from the root. `@command/ask` is in the command package, and `test/smoke/smoke` is a suite of the whole
 * product. The default is the cluster package.
 *
 * @param {string} file
 */
export function testFile(file) {
  if (file.startsWith('test/')) return `${file}.test.ts`
  return `${file.startsWith('@') ? file.replace(/^@(\w+)/, 'packages/$1/test') : `packages/cluster/test/${file}`}.test.ts`
}

/** @param {string} name @returns {Place} */
function leaseRule(name) {
  const found = LEASE_RULES.find(([rule]) => rule === name)
  if (found === undefined) throw new Error(`scripts/mutation/lease-rules.mjs has no rule "${name}"`)
  return [`replication/${found[1]}`, found[2], found[3]]
}

/** @param {string} name @param {...(Place | string)} places @returns {WorldRule} */
export const rule = (name, ...places) => ({
  name,
  places: places.map((place) => (typeof place === 'string' ? leaseRule(place) : place)),
})

/** @param {string} file @param {string} name @param {WorldRule} known @returns {WorldRule} */
export const inTest = (file, name, known) => ({ ...known, test: [file, name] })

/** Returns a factory for rules whose tests are all in one file. @param {string} file @returns {(test: string, name: string, ...places: Place[]) => WorldRule} */
export const foundIn =
  (file, prefix = '') =>
  (test, name, ...places) =>
    inTest(file, test, rule(prefix + name, ...places))
