// Lists the mutants of all suites, and what is stale about them. It reads the built tree and runs no test.
//
// A museum patch brings back a fixed bug that lost or doubled records. Its header has `Bug:` (what went wrong), `Fixed-in:` (the commit),
// `Test:` (the file that finds it), and optionally `Name:` (a part of the test's title), `Seed:` (the first seed) and `Seeds:` (how many to try).

import { spawnSync } from 'node:child_process'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { root } from '../prepare.mjs'
import { builtFile, findMutants, rulesOf } from './find-mutants.mjs'
import { testFile } from './rules/world-rule.mjs'
import { REASONS } from './unnoticed.mjs'
import { WORLD_RULES } from './world-rules.mjs'

/**
 * `id` stays the same when lines move. `number` selects the mutant's switch. `excuse` says why no test can find it.
 *
 * @typedef {{ file: string, title: string, env: Record<string, string> }} Test
 * @typedef {{ suite: string, name: string, id: string, number: number, stale: string[], places: import('./find-mutants.mjs').Mutant[],
 *   test?: Test, story?: string, patch?: string, excuse?: string }} Entry
 * @typedef {Partial<Entry> & { name: string }} Draft
 */

/** @returns {Draft[]} */
function engine() {
  /** @type {string[]} */
  const stale = []
  const found = findMutants(stale).map((place, index, all) => {
    const { file, line, what } = place
    const nth = all.slice(0, index + 1).filter((other) => other.file === file && other.what === what).length
    return { name: `${file.replace(/\.js$/, '')}:${line} ${what}`, id: `${file} ${what} #${nth}`, places: [place] }
  })
  const excuses = new Map(REASONS.map(([file, what, nth, reason]) => [`${file} ${what} #${nth}`, reason]))
  for (const id of excuses.keys())
    if (!found.some((entry) => entry.id === id)) stale.push(`unnoticed.mjs lists ${id}, which matches no mutant`)
  return [
    ...found.map((entry) => ({ ...entry, excuse: excuses.get(entry.id) })),
    ...stale.map((problem) => ({ name: 'an entry of its lists', stale: [problem] })),
  ]
}

/** @returns {Draft[]} */
const rules = () =>
  WORLD_RULES.map(({ name, places, test, story }) => {
    /** @type {string[]} */
    const stale = []
    const found = places.flatMap((place) => rulesOf('', [[name, ...place]], stale))
    return { name, stale, story, places: found, test: test && { file: testFile(test[0]), title: test[1], env: {} } }
  })

/** @returns {Draft[]} */
const museum = () =>
  readdirSync(join(root, 'scripts/mutation/museum')).map((name) => {
    const patch = join(root, 'scripts/mutation/museum', name)
    const [header] = readFileSync(patch, 'utf8').split('\ndiff --git')
    const field = (/** @type {string} */ key) => new RegExp(`^${key}: (.*)$`, 'm').exec(header)?.[1]
    const [seed, seeds] = [field('Seed') ?? '1', field('Seeds') ?? '1']
    const env = {
      WALRUS_TORTURE_SEEDS: seeds,
      WALRUS_TORTURE_FROM: seed,
      WALRUS_TEST_SEED: seed,
      WALRUS_EXHAUSTIVE: '1',
    }
    const stale = ['Bug', 'Test'].filter((key) => !field(key)).map((key) => `the header has no '${key}:'`)
    if (spawnSync('git', ['apply', '--check', '-C2', patch], { cwd: root }).status !== 0)
      stale.push('the patch no longer applies')
    const file = field('Test')
    return { name, patch, stale, test: file ? { file, title: field('Name') ?? '', env } : undefined }
  })

/** @param {Test} test */
function staleTest({ file, title }) {
  if (!existsSync(join(root, file))) return [`${file} does not exist`]
  // What follows a colon may come from a table. A run checks the whole title.
  return readFileSync(join(root, file), 'utf8').includes(title.split(':')[0]) ? [] : [`${file} has no test "${title}"`]
}

/** @returns {Entry[]} */
export const catalog = () =>
  Object.entries({ engine, rules, museum }).flatMap(([suite, list]) =>
    list().map((draft, index) => {
      const stale = [...(draft.stale ?? []), ...(draft.test ? staleTest(draft.test) : [])]
      return { suite, id: draft.name, number: index + 1, places: [], ...draft, stale }
    }),
  )

/** The source files that a mutant changes. @param {Entry} entry @returns {string[]} */
export const sourcesOf = ({ patch, places }) =>
  patch === undefined
    ? places.map(({ file }) => builtFile(file).replace('/dist/', '/src/').replace(/js$/, 'ts'))
    : (readFileSync(patch, 'utf8').match(/(?<=^\+\+\+ b\/).+/gm) ?? [])

/** One line for each stale reference. */
export const staleLines = (entries = catalog()) =>
  entries.flatMap(({ suite, name, stale }) => stale.map((problem) => `${suite}: ${name}: ${problem}`))
