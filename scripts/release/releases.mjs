// The list of releases, which `npm run release` keeps. Tests and benchmarks derive their lists from it.

import { join } from 'node:path'
import { readJson, root } from '../prepare.mjs'

/**
 * @typedef {object} Release
 * @property {string} version
 * @property {string} folder in test/released, with the data that the release wrote
 * @property {string} [commit] the full hash. A commit cannot hold its own, so the newest entry lacks it until the next version begins.
 */

export const LIST_FILE = 'test/released/releases.json'

/** Oldest first. @returns {Release[]} */
export const readReleases = () => readJson(join(root, LIST_FILE))

/** Compares by numbers, so 0.10.0 follows 0.9.0. @param {string} version @param {string} other */
export function isAtLeast(version, other) {
  const [left, right] = [version, other].map((text) => text.split('.').map(Number))
  const at = left.findIndex((number, index) => number !== right[index])
  return at === -1 || left[at] > right[at]
}
