// Builds an earlier release or commit, for the tests in test/released and for the benchmarks.

import { spawnSync } from 'node:child_process'
import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { root } from '../prepare.mjs'

/** The commit of each release, oldest first. @type {Record<string, string>} */
export const RELEASES = {
  '0.1.0': '6f5e68b495075388931c369e837e0880b8344578',
  '0.2.0': '260a7582185b840def4a762010452ad14cca9f79',
  '0.3.0': 'a2c354036e465832b421188b456eef537ba163e2',
  '0.4.0': 'cdc0ea13a4a3cc6250ba03f937fbf43a3ce7edab',
  '0.5.0': '30244e9d60e4736ba4481a0ca8726b905a0e0aed',
  '0.6.0': '109e3e535d7127299a1050b0a508e2b35b0a07a3',
  '0.7.0': 'a1b4c1eb1df3276c7b2418be620dd9685ec32190',
}

export const [LAST_RELEASE] = Object.keys(RELEASES).slice(-1)
/** The last release without queues, which a log with queues must keep out. */
export const BEFORE_QUEUES = '0.6.0'

/** @param {string} earlier a release's version, or a commit */
export const commitOf = (earlier) => (Object.hasOwn(RELEASES, earlier) ? RELEASES[earlier] : earlier)

/** The variables that may name a built checkout of a release. @type {Record<string, string>} */
const PREBUILT = { [LAST_RELEASE]: 'WALRUS_EARLIER_BUILD', [BEFORE_QUEUES]: 'WALRUS_BUILD_BEFORE_QUEUES' }

/**
 * Builds a commit, unless the environment names its build. Exits if it cannot be built. A new build is deleted when the process exits.
 *
 * @param {string} earlier a release's version, or a commit
 * @returns {string} the root of the built tree
 */
export function buildEarlier(earlier) {
  const prebuilt = Object.hasOwn(PREBUILT, earlier) && process.env[PREBUILT[earlier]]
  if (prebuilt) return resolve(prebuilt)
  const directory = mkdtempSync(join(tmpdir(), 'walrus-earlier-'))
  process.on('exit', () => rmSync(directory, { recursive: true, force: true }))
  /** @param {string} cwd @param {string} file @param {string[]} commandArguments */
  const run = (cwd, file, ...commandArguments) => {
    if (spawnSync(file, commandArguments, { cwd, stdio: ['ignore', 2, 2] }).status === 0) return
    process.stderr.write(
      `${earlier} could not be built; name a commit or one of ${Object.keys(RELEASES).join(', ')}. A shallow clone needs 'git fetch --unshallow' first\n`,
    )
    process.exit(1)
  }
  process.stderr.write(`Building ${earlier}\n`)
  run(root, 'git', 'archive', '--output', join(directory, 'tree.tar'), commitOf(earlier))
  run(directory, 'tar', '-xf', 'tree.tar')
  run(directory, process.execPath, 'scripts/build.mjs')
  return directory
}

/** The benchmarks accept only a built directory for `--earlier`, so this replaces a version or a commit. @param {string[]} given */
export function withEarlierBuilt(given) {
  const words = given.flatMap((word) => /^(--earlier)=(.*)$/.exec(word)?.slice(1) ?? [word])
  const at = words.indexOf('--earlier') + 1
  if (at > 0 && at < words.length && !existsSync(resolve(process.env['INIT_CWD'] ?? '.', words[at])))
    words[at] = buildEarlier(words[at])
  return words
}
