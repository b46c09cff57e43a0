// The results of the deep tier's steps and of `bench:release`, for the current version. A result holds as long as the parts of the product
// that its run has loaded are unchanged, because the same run would execute the same code.

import { existsSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { readJson } from '../prepare.mjs'
import { hashOfParts, hashParts, watchLoads } from './product.mjs'

export const RESULTS_FILE = 'scripts/release/results.json'

/**
 * @typedef {object} Outcome
 * @property {boolean} passed
 * @property {string[]} report the lines to print in place of another run
 *
 * @typedef {object} Origin
 * @property {string} at when the run ended
 * @property {string} hash of the parts
 * @property {string} [parts] those that the run has loaded, separated by spaces. Without it, the whole product counts
 */

/** @param {string} build @returns {{ version: string, results: Record<string, Outcome & Origin> }} */
function readResults(build) {
  const { version } = readJson(join(build, 'package.json'))
  const stored = existsSync(join(build, RESULTS_FILE)) ? readJson(join(build, RESULTS_FILE)) : undefined
  return stored?.version === version ? stored : { version, results: {} }
}

/** The results that hold for a build, by name. @param {string} build the root of a built tree */
export async function resultsOf(build) {
  const hashes = await hashParts(build)
  const results = Object.entries(readResults(build).results)
  return new Map(results.filter(([, { hash, parts }]) => hash === hashOfParts(hashes, parts?.split(' '))))
}

/**
 * Runs a check, and records its outcome in place of the last one of that name. Nothing is recorded if the check throws or exits.
 *
 * @param {string} build the root of a built tree
 * @param {string} name
 * @param {() => Promise<Outcome>} check
 * @param {{ usesSources?: boolean }} [options] `usesSources`: the check builds or packs the product itself, so all of it counts
 */
export async function recordResult(build, name, check, { usesSources = false } = {}) {
  // Taken first, so that a change during the run voids the result.
  const hashes = await hashParts(build)
  const loaded = usesSources ? undefined : watchLoads(build)
  const outcome = await check()
  const parts = loaded?.()
  const stored = readResults(build)
  const origin = { at: new Date().toISOString(), hash: hashOfParts(hashes, parts), parts: parts?.join(' ') }
  stored.results[name] = { ...outcome, ...origin }
  const file = join(build, RESULTS_FILE)
  writeFileSync(`${file}.${process.pid}`, `${JSON.stringify(stored, null, 2)}\n`)
  renameSync(`${file}.${process.pid}`, file)
  return outcome
}
