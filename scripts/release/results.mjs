// The results of the deep tier's steps and of `bench:release`, for the current version. A result holds as long as the parts of the product
// that its run has loaded are unchanged, because the same run would execute the same code.

import { existsSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { refuse } from '../options.mjs'
import { readJson } from '../prepare.mjs'
import { hashOfParts, hashParts, watchLoads, writeTimesOf } from './product.mjs'

export const RESULTS_FILE = 'scripts/release/results.json'

/**
 * @typedef {object} Outcome
 * @property {boolean} passed
 * @property {string[]} report the lines to print in place of another run
 *
 * @typedef {object} Origin
 * @property {string} name of the check
 * @property {string} at when the run ended
 * @property {string} hash of the parts
 * @property {string} [parts] those that the run has loaded, separated by spaces. Without it, the whole product counts
 */

/** @param {string} build @returns {{ version: string, results: (Outcome & Origin)[] }} oldest first */
function readResults(build) {
  const { version } = readJson(join(build, 'package.json'))
  try {
    const stored = existsSync(join(build, RESULTS_FILE)) ? readJson(join(build, RESULTS_FILE)) : undefined
    return stored?.version === version ? stored : { version, results: [] }
  } catch (error) {
    return refuse(
      `${RESULTS_FILE} cannot be read: ${Object(error).message}. In a merge, keep the results of both sides`,
    )
  }
}

/** The latest result of each check that holds for a build. @param {string} build the root of a built tree */
export async function resultsOf(build) {
  const hashes = await hashParts(build)
  const holding = readResults(build).results.filter(
    ({ hash, parts }) => hash === hashOfParts(hashes, parts?.split(' ')),
  )
  return new Map(holding.map((result) => [result.name, result]))
}

/**
 * Runs a check, and records its outcome. Nothing is recorded if the check throws or exits. Earlier failures stay, so that the file shows them,
 * and so that they hold again if a fix is reverted.
 *
 * @param {string} build the root of a built tree
 * @param {string} name
 * @param {() => Promise<Outcome>} check
 * @param {{ usesSources?: boolean }} [options] `usesSources`: the check builds or packs the product itself, so all of it counts
 */
export async function recordResult(build, name, check, { usesSources = false } = {}) {
  const hashes = await hashParts(build)
  const loaded = usesSources ? undefined : watchLoads(build)
  const writeTimes = writeTimesOf(build)
  const outcome = await check()
  // Equal hashes would miss a change that was reverted during the run.
  if (writeTimesOf(build) !== writeTimes) {
    process.stderr.write('The product was built again during this run, so its result is not recorded\n')
    return outcome
  }
  const parts = loaded?.()
  const stored = readResults(build)
  const origin = { name, at: new Date().toISOString(), hash: hashOfParts(hashes, parts), parts: parts?.join(' ') }
  stored.results = [
    ...stored.results.filter((result) => result.name !== name || !result.passed),
    { ...outcome, ...origin },
  ]
  const file = join(build, RESULTS_FILE)
  writeFileSync(`${file}.${process.pid}`, `${JSON.stringify(stored, null, 2)}\n`)
  renameSync(`${file}.${process.pid}`, file)
  return outcome
}
