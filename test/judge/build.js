// Chooses between this build and the last release, for the runs with mixed releases.

import path from 'node:path'
import { pathToFileURL } from 'node:url'

/**
 * One of the three seats begins with the last release, and each changes builds as it restarts. So a run has upgrades and rollbacks.
 *
 * @param {string | undefined} earlier the root of the last release's build
 * @param {number} seat
 * @param {number} incarnation from 1
 * @returns {string | undefined} `earlier`, or undefined for this build
 */
export const buildOf = (earlier, seat, incarnation) => ((seat + incarnation) % 3 === 0 ? earlier : undefined)

/** Imports the build that `JUDGE_BUILD` names, which the process's threads inherit. Without it, imports this build's `module`. @param {string} module */
export function importBuild(module) {
  const root = process.env['JUDGE_BUILD']
  return import(root === undefined ? module : pathToFileURL(path.join(root, 'dist/index.js')).href)
}
