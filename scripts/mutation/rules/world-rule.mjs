// How a rule of scripts/mutation/world-mutants.mjs is written. A place is written as in lease-rules.mjs, with its folder below the `dist` of
// packages/cluster, actors or core; or it is the name of a rule there.

import { LEASE_RULES } from '../lease-rules.mjs'

/** File, place, and what stands there without the rule. @typedef {[string, string, string]} Place */
/**
 * `test`: the file (see `testFile`) that finds it in place of seeds, and a part of the test's name. `story`: what its seeds
 * run, if not a cluster with clients of the text protocol alone.
 *
 * @typedef {'world' | 'securing' | 'programs' | 'bank' | 'store' | 'kafka'} Story
 * @typedef {{ name: string, places: Place[], test?: [string, string], story?: Story }} WorldRule
 */

/** The path of a rule's test from the root. `@command/ask` names another package than the cluster. @param {string} file */
export const testFile = (file) =>
  `${file.startsWith('@') ? file.replace(/^@(\w+)/, 'packages/$1/test') : `packages/cluster/test/${file}`}.test.ts`

/** @param {string} name @returns {Place} */
function leaseRule(name) {
  const found = LEASE_RULES.find(([rule]) => rule === name)
  if (found === undefined) throw new Error(`scripts/mutation/lease-rules.mjs has no rule "${name}" any more`)
  return [`replication/${found[1]}`, found[2], found[3]]
}

/** @param {string} name @param {...(Place | string)} places @returns {WorldRule} */
export const rule = (name, ...places) => ({
  name,
  places: places.map((place) => (typeof place === 'string' ? leaseRule(place) : place)),
})

/** @param {string} file @param {string} name @param {WorldRule} known @returns {WorldRule} */
export const inTest = (file, name, known) => ({ ...known, test: [file, name] })

/** Makes rules that the tests of one file find. @param {string} file @returns {(test: string, name: string, ...places: Place[]) => WorldRule} */
export const foundIn =
  (file, prefix = '') =>
  (test, name, ...places) =>
    inTest(file, test, rule(prefix + name, ...places))
