// Builds an earlier release or commit, for the tests in test/released and for the benchmarks.

import { spawnSync } from 'node:child_process'
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  renameSync,
  rmSync,
  statSync,
  utimesSync,
} from 'node:fs'
import { homedir, tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { fullHashOf } from '../git.mjs'
import { root } from '../prepare.mjs'
import { readReleases } from '../release/releases.mjs'

const DAY_MS = 86_400_000
/** A build takes hundreds of megabytes, and most commits are compared only for a few days. */
const UNUSED_MS_MAX = 30 * DAY_MS
/** A folder with this prefix is being built or deleted. After a day, its process is taken to have been killed. */
const PARTIAL = 'partial-'

/** The commit of each release, oldest first. @type {Record<string, string>} */
export const RELEASES = Object.fromEntries(
  readReleases().flatMap(({ version, commit }) => (commit === undefined ? [] : [[version, commit]])),
)

export const [LAST_RELEASE] = Object.keys(RELEASES).slice(-1)

/** @param {string} earlier a release's version, or a commit */
export const commitOf = (earlier) => (Object.hasOwn(RELEASES, earlier) ? RELEASES[earlier] : earlier)

/** The built checkout that the environment names, if any. @param {string} earlier */
const prebuiltOf = (earlier) => (earlier === LAST_RELEASE ? process.env['WALRUS_EARLIER_BUILD'] : undefined)

/** A release is compared with the last one itself, and not with whatever checkout the environment names. */
export function ignorePrebuilt() {
  delete process.env['WALRUS_EARLIER_BUILD']
}

/** Whether `buildEarlier` has a source for it, which a shallow clone may lack. @param {string} earlier */
export const canBuild = (earlier) => Boolean(prebuiltOf(earlier) || fullHashOf(commitOf(earlier)))

/** Does what needs write access to the cache, which another user may own. @template T @param {() => T} change */
function maybeChange(change) {
  try {
    return change()
  } catch {
    return undefined
  }
}

/** Deletes the builds that are no longer used, and what interrupted builds have left. @param {string} cache */
function prune(cache) {
  for (const name of readdirSync(cache)) {
    maybeChange(() => {
      const ageMs = Date.now() - statSync(join(cache, name)).mtimeMs
      if (ageMs < (name.startsWith(PARTIAL) ? DAY_MS : UNUSED_MS_MAX)) return
      // Rename it first, so that a half-deleted build is never taken for a whole one.
      const doomed = join(cache, `${PARTIAL}${process.pid}-${name.slice(-60)}`)
      renameSync(join(cache, name), doomed)
      rmSync(doomed, { recursive: true })
    })
  }
}

/**
 * Builds a commit, unless the environment names its build or the cache has it. Exits if it cannot be built.
 *
 * A build enters the cache by one rename, so other processes see all of it or nothing. If the cache is not writable, the build is temporary.
 *
 * @param {string} earlier a release's version, or a commit
 * @returns {string} the root of the built tree, which the caller must not change
 */
export function buildEarlier(earlier) {
  const prebuilt = prebuiltOf(earlier)
  if (prebuilt) return resolve(prebuilt)
  /** @returns {never} */
  function fail() {
    process.stderr.write(
      `${earlier} could not be built; name a commit or one of ${Object.keys(RELEASES).join(', ')}. A shallow clone needs 'git fetch --unshallow' first\n`,
    )
    process.exit(1)
  }
  const commit = fullHashOf(commitOf(earlier)) ?? fail()
  const cache = resolve(process.env['XDG_CACHE_HOME'] || join(homedir(), '.cache'), 'walrus-log/builds')
  // Native addons are selected at install time.
  const cached = join(cache, `${commit}-${process.platform}-${process.arch}`)
  if (existsSync(cached)) {
    maybeChange(() => utimesSync(cached, new Date(), new Date()))
    return cached
  }

  const partial = maybeChange(() => {
    mkdirSync(cache, { recursive: true })
    prune(cache)
    return mkdtempSync(join(cache, PARTIAL))
  })
  const directory = partial ?? mkdtempSync(join(tmpdir(), 'walrus-earlier-'))
  process.on('exit', () => rmSync(directory, { recursive: true, force: true }))
  // `mkdtempSync` keeps other users out, and some tests start processes as one.
  chmodSync(directory, 0o755)
  /** @param {string} cwd @param {string} file @param {string[]} commandArguments */
  const run = (cwd, file, ...commandArguments) => {
    if (spawnSync(file, commandArguments, { cwd, stdio: ['ignore', 2, 2] }).status !== 0) fail()
  }
  process.stderr.write(`Building ${earlier}\n`)
  run(root, 'git', 'archive', '--output', join(directory, 'tree.tar'), commit)
  run(directory, 'tar', '-xf', 'tree.tar')
  rmSync(join(directory, 'tree.tar'))
  run(directory, process.execPath, 'scripts/build.mjs')
  if (partial === undefined) return directory
  // The rename fails if another process has built the same commit meanwhile.
  maybeChange(() => renameSync(partial, cached))
  return existsSync(cached) ? cached : directory
}

/** Like `buildEarlier`, but also takes the directory of a built tree. @param {string} earlier */
export function findEarlier(earlier) {
  const directory = resolve(process.env['INIT_CWD'] ?? '.', earlier)
  return existsSync(directory) ? directory : buildEarlier(earlier)
}
