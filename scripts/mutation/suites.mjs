// The three suites. Each copies the tree, runs the tests it needs without a mutant, and returns how to try one mutant.

import { execFile } from 'node:child_process'
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { basename, dirname, join, relative } from 'node:path'
import { promisify } from 'node:util'
import { bundle } from '../build/bundle.mjs'
import { transpile } from '../build/transpile.mjs'
import { cacheDirectory, commandFile, packageFolders, readJson, root } from '../prepare.mjs'
import { withSwitches } from './find-mutants.mjs'
import { copyTree, failureOf, inParallel, judge, log, passingMs, run } from './runner.mjs'

/**
 * @import { Entry, Test } from './catalog.mjs'
 * @import { Timed, Verdict } from './runner.mjs'
 * @typedef {(entry: Entry, job: number) => Promise<Verdict | undefined>} Trial
 * @typedef {(entries: Entry[], options: { jobs: number, seeds: number, only: string, quick: boolean }) => Promise<Trial>} Suite
 */

/** The test file or seed that found each mutant last time. It is tried first, which only saves time. */
const HINTS_FILE = join(cacheDirectory, 'mutant-hints.json')
const hints = existsSync(HINTS_FILE) ? readJson(HINTS_FILE) : {}
process.on('exit', () => writeFileSync(HINTS_FILE, JSON.stringify(hints)))

/** The tests for the engine's mutants, and the slow ones among them that find nothing more. */
const ENGINE_TESTS = ['packages/core/test', 'packages/cluster/test/replication', 'packages/cluster/test/raft']
/** Only the store's tests offload segments. */
const OTHER_ENGINE_TESTS = ['packages/store/test/simulation/stubs.test.ts']
const LEFT_OUT = /(directory-lock|torn-tail|replication\/partition|raft\/simulation\/.*)\.test\.ts$/
/** Tests that can try more cases, and the settings that make them do so. They run for the mutants that all others miss. */
const SCALABLE = /support\/stride|run-seeds|WALRUS_(EXHAUSTIVE|TORTURE)/
const USUAL = { WALRUS_TEST_SEED: '1', WALRUS_FIRST_FAILURE: '1' }
const THOROUGH = { ...USUAL, WALRUS_TORTURE_SEEDS: '300', WALRUS_TORTURE_FROM: '1', WALRUS_EXHAUSTIVE: '5' }
/** A generous time for one seed. */
const SEED_MS = 10_000

/** A copy of the tree in which WALRUS_MUTANT turns on one of the entries. @param {string} name @param {Entry[]} entries */
async function treeWithSwitches(name, entries) {
  const tree = copyTree(name)
  const mutants = entries.flatMap(({ places, number }) => places.map((place) => ({ ...place, number })))
  // The rules quote the compiled modules, so the bundle takes these in place of their sources.
  const bySource = new Map()
  for (const [path, text] of withSwitches(mutants)) {
    writeFileSync(join(tree, path), text)
    bySource.set(join(tree, path.replace('/dist/', '/src/').replace(/js$/, 'ts')), text)
  }
  await bundle(tree, [{ name: 'mutants', load: (id) => bySource.get(id) }])
  return tree
}

/** Runs each file once without a mutant, with all its tests that are named. @param {Test[]} tests @param {string[]} trees one for each job */
async function runBaselines(tests, trees) {
  const keyOf = (/** @type {Test} */ { file, env }) => JSON.stringify([file, env])
  const results = new Map()
  await inParallel([...new Map(tests.map((test) => [keyOf(test), test]))], trees.length, async ([key, test], job) => {
    const titles = tests.filter((other) => keyOf(other) === key).map(({ title }) => title)
    const result = await run(trees[job], job, { ...test, titles })
    results.set(key, result)
    log('baseline', result.ms, failureOf(result) === undefined ? test.file : `${test.file} FAILS: ${failureOf(result)}`)
  })
  return (/** @type {Test} */ test) => /** @type {Timed} */ (results.get(keyOf(test)))
}

/** @type {(tree: string, job: number, test: Test, number: number) => import('./runner.mjs').Attempt} */
const attemptOf = (tree, job, test, number) => (isMutated, limitMs) => {
  const env = { ...test.env, WALRUS_MUTANT: String(isMutated ? number : 0) }
  return run(tree, job, { file: test.file, titles: [test.title], env, bail: 1 }, limitMs)
}

/** @param {Entry[]} entries */
const testsOf = (entries) => entries.flatMap(({ test }) => test ?? [])

/** @type {Suite} */
export async function engine(entries, { jobs, only, quick }) {
  const tree = await treeWithSwitches('engine', entries)
  const filesIn = (/** @type {string} */ folder) => readdirSync(join(tree, folder), { recursive: true })
  const all = ENGINE_TESTS.flatMap((folder) => filesIn(folder).map((name) => `${folder}/${name}`))
    .filter((file) => file.endsWith('.test.ts') && !LEFT_OUT.test(file))
    .concat(OTHER_ENGINE_TESTS)
    .map((file) => ({ file, title: '', env: USUAL }))
  const baselineOf = await runBaselines(all, Array(jobs).fill(tree))
  const tests = all.filter((test) => failureOf(baselineOf(test)) === undefined)
  for (const { file } of all.filter((test) => !tests.includes(test))) {
    log('ERROR', 0, `${file} fails without a mutant. Replay it with: WALRUS_TEST_SEED=1 npm test -- ${file}`)
    process.exitCode = 1
  }
  const scalable = tests.filter(({ file }) => SCALABLE.test(readFileSync(join(tree, file), 'utf8')))
  const thoroughBaselines = new Map()
  /** @type {{ source: string, file: string }[]} */
  const finds = []

  return async ({ id, number, places: [{ file: source }], excuse }, job) => {
    if (excuse !== undefined && only === '') return undefined
    /** Low for a test that is quick, is near the mutant's file, or has found its neighbours. @param {Test} test */
    const rank = (test) => {
      const found = finds.filter(({ file }) => file === test.file)
      const score = 1 + found.length / 5 + 5 * found.filter((find) => find.source === source).length
      const isOwn = basename(test.file, '.test.ts') === basename(source, '.js')
      return (500 + baselineOf(test).ms) / score / (isOwn ? 20 : test.file.includes(`/${dirname(source)}/`) ? 2 : 1)
    }
    const ranked = tests.toSorted((a, b) => rank(a) - rank(b))
    const thorough = ranked.filter((test) => !quick && excuse === undefined && scalable.includes(test))
    const steps = [
      ...ranked.map((test) => ({ ...test, name: test.file })),
      ...thorough.map((test) => ({ ...test, env: THOROUGH, name: `${test.file}, thorough` })),
    ]
    for (const test of steps.sort((a, b) => Number(b.name === hints[id]) - Number(a.name === hints[id]))) {
      const attempt = attemptOf(tree, job, test, number)
      if (test.env === THOROUGH && !thoroughBaselines.has(test.name)) thoroughBaselines.set(test.name, attempt(false))
      const baseline = await (thoroughBaselines.get(test.name) ?? baselineOf(test))
      const verdict = baseline.reached?.includes(number) && (await judge(test.name, passingMs(baseline, ''), attempt))
      if (!verdict) continue
      finds.push({ source, file: test.file })
      hints[id] = test.name
      return verdict
    }
  }
}

/** @type {Suite} */
export async function rules(entries, { jobs, seeds }) {
  const tree = await treeWithSwitches('rules', entries)
  const baselineOf = await runBaselines(testsOf(entries), Array(jobs).fill(tree))
  return async ({ id, number, test, story = 'world' }, job) => {
    if (test) return judge(test.file, passingMs(baselineOf(test), test.title), attemptOf(tree, job, test, number))
    for (const seed of new Set([hints[id] ?? 1, ...Array.from({ length: seeds }, (_, index) => index + 1)])) {
      const verdict = await judge(`${story} seed ${seed}`, SEED_MS, (isMutated, limitMs) =>
        run(tree, job, { story, seed, mutant: isMutated ? number : 0 }, limitMs),
      )
      if (verdict === undefined) continue
      hints[id] = seed
      return verdict
    }
  }
}

/** A copy of the tree whose type check allows unused names, which taking a fix out may leave. @param {string} name */
function treeForPatches(name) {
  const tree = copyTree(name)
  const settings = join(tree, 'tsconfig.base.json')
  writeFileSync(settings, readFileSync(settings, 'utf8').replace(/("noUnused\w+": )true/g, '$1false'))
  return tree
}

/** Each job has its own tree, with at most one patch in it. @type {Suite} */
export async function museum(entries, { jobs }) {
  const trees = Array.from({ length: jobs }, (_, job) => treeForPatches(`museum-${job}`))
  /** @type {Map<string, string | undefined>} */
  const applied = new Map()
  /** One incremental build takes the last patch out and puts the next one in. @param {string} cwd @param {string} [patch] */
  async function applyOnly(cwd, patch) {
    const exec = (/** @type {string[]} */ ...[file, ...args]) => promisify(execFile)(file, args, { cwd })
    for (const args of [['-R', applied.get(cwd)], [patch]])
      if (!args.includes(undefined)) await exec('git', 'apply', '-C2', ...args.map(String))
    applied.set(cwd, patch)
    const tsc = async (/** @type {string[]} */ args) =>
      void (await exec(process.execPath, commandFile('typescript', 'tsc'), ...args))
    const changed = patch && readFileSync(patch, 'utf8').match(/(?<=^\+\+\+ b\/)packages\/\w+/gm)
    if (changed)
      await tsc(['-b', ...new Set(changed)]).catch((error) => {
        throw new Error(`does not compile: ${error.stdout}`)
      })
    for (const folder of packageFolders()) await transpile(join(cwd, relative(root, folder)), 0, tsc)
    await bundle(cwd)
  }
  await Promise.all(trees.map((tree) => applyOnly(tree)))
  const baselineOf = await runBaselines(testsOf(entries), trees)
  return async (entry, job) => {
    const [test] = testsOf([entry])
    return judge(test.file, passingMs(baselineOf(test), test.title), async (isMutated, limitMs) => {
      await applyOnly(trees[job], isMutated ? entry.patch : undefined)
      return attemptOf(trees[job], job, test, 0)(isMutated, limitMs)
    })
  }
}
