// Builds an earlier commit, for the tests in packages/cluster/test/released and for `npm run bench:release`.

import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { root } from '../prepare.mjs'

/** The oldest comes first. */
export const RELEASES = [
  '6f5e68b495075388931c369e837e0880b8344578',
  '260a7582185b840def4a762010452ad14cca9f79',
  'a2c354036e465832b421188b456eef537ba163e2',
  'cdc0ea13a4a3cc6250ba03f937fbf43a3ce7edab',
]

/** The last release. */
export const EARLIER_COMMIT = RELEASES[RELEASES.length - 1]

/** False in a shallow clone, and outside of a repository. @param {string} commit */
export const hasCommit = (commit) => spawnSync('git', ['cat-file', '-e', commit], { cwd: root }).status === 0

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
