// Builds the commit beside which this state has to run, for packages/cluster/test/released/upgrade.test.ts.

import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { root } from './prepare.mjs'

/** The last release; until there is one, a commit that has the protocol of the first. */
export const EARLIER_COMMIT = '705b06ee5eafd0ad2a995fbb2bab26661444ee4c'

/**
 * Ends the process where the commit cannot be built. The build is gone when the process ends.
 *
 * @param {string} commit
 * @returns {string} the root of its tree
 */
export function buildEarlier(commit) {
  const place = mkdtempSync(join(tmpdir(), 'walrus-earlier-'))
  process.on('exit', () => rmSync(place, { recursive: true, force: true }))
  /** @param {string} cwd @param {string} file @param {string[]} commandArguments */
  const run = (cwd, file, ...commandArguments) => {
    if (spawnSync(file, commandArguments, { cwd, stdio: ['ignore', 2, 2] }).status === 0) return
    process.stderr.write(`Commit ${commit} could not be built; a shallow clone needs 'git fetch --unshallow' first\n`)
    process.exit(1)
  }
  process.stderr.write(`Building commit ${commit}\n`)
  run(root, 'git', 'archive', '--output', join(place, 'tree.tar'), commit)
  run(place, 'tar', '-xf', 'tree.tar')
  run(place, process.execPath, 'scripts/build.mjs')
  return place
}
