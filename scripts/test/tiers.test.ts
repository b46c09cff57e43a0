import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { expect, test } from 'vitest'
import { packageFolders, root } from '../prepare.mjs'
import {
  DEEP_TAG,
  ENTRIES,
  filesOf,
  LONG,
  matches,
  needOf,
  partOfRotation,
  rotatingFiles,
  simulationFiles,
  testFiles,
  tierOf,
  tierOfTest,
  tiersRun,
  UNSLICED,
} from '../test-tiers.mjs'

const read = (file: string) => readFileSync(join(root, file), 'utf8')
const suites = readdirSync(join(root, 'test'), { withFileTypes: true })
  .filter((entry) => entry.isDirectory() && entry.name !== 'node_modules')
  .map((entry) => join(root, 'test', entry.name))
const sources = [...packageFolders().map((folder) => join(folder, 'test')), ...suites, join(root, 'scripts/test')]
  .filter((folder) => existsSync(folder))
  .flatMap((folder) => readdirSync(folder, { recursive: true, withFileTypes: true }))
  .filter((entry) => /\.[cm]?[jt]s$/.test(entry.name))
  .map((entry) => relative(root, join(entry.parentPath, entry.name)).replaceAll('\\', '/'))

test('every file that is named like a test runs in a tier', () => {
  const run = new Set(Object.keys(ENTRIES).flatMap(filesOf))
  const named = [...sources.filter((file) => /\.(test|spec)\./.test(file)), ...testFiles()]
  expect(named).toContain('scripts/test/tiers.test.ts')
  expect(named.filter((file) => !run.has(file))).toEqual([])
})

test('every entry puts a file in its tier', () => {
  const files = testFiles()
  for (const [tier, entries] of Object.entries(ENTRIES))
    expect(entries.filter((entry) => !files.some((file) => matches(entry, file) && tierOf(file) === tier))).toEqual([])
})

test('tags stand only in test files, where the deep tier looks for them', () => {
  expect(sources.filter((file) => !file.endsWith('.test.ts') && DEEP_TAG.test(read(file)))).toEqual([])
})

test('every test is in a tier that loads its file', () => {
  const loaded = Object.fromEntries(Object.keys(ENTRIES).map((tier) => [tier, new Set(filesOf(tier))]))
  for (const file of testFiles())
    for (const tags of DEEP_TAG.test(read(file)) ? [[], ['deep']] : [[]])
      expect(loaded[tierOfTest(file, tags)].has(file), file).toBe(true)
})

test('the lists of long files name only files of their tiers', () => {
  const stale = (entries: string[], files: string[]) =>
    entries.filter((entry) => !files.some((file) => matches(entry, file)))
  expect([...stale(LONG, filesOf('full')), ...stale(UNSLICED, filesOf('deep'))]).toEqual([])
})

test.each([0, 1234])('the slices of consecutive commits are small, and have every file once: from turn %i', (first) => {
  const files = rotatingFiles()
  const { count } = partOfRotation(files, first)
  const parts = Array.from({ length: count }, (_, commit) => partOfRotation(files, first + commit).files)
  expect(parts.flat().sort()).toEqual(files.toSorted())
  expect(parts.filter(({ length }) => length < 5 || length > 6)).toEqual([])
  expect(partOfRotation(files.toReversed(), first).files).toEqual(parts[0])
})

test('a slice adds the deep tests of its own files to a run', () => {
  const env = { WALRUS_TEST_TIER: 'full', WALRUS_TEST_SLICE: 'a.test.ts,b.test.ts' }
  expect(tiersRun('b.test.ts', env)).toEqual(['full', 'deep'])
  expect(tiersRun('c.test.ts', env)).toEqual(['full'])
  expect(tiersRun('c.test.ts', {})).toEqual(['quick', 'full', 'deep'])
})

test('the files that need a release, a JVM or Go are listed as such', () => {
  const needsOf = (pattern: RegExp) =>
    new Set(testFiles().flatMap((file) => (pattern.test(read(file)) ? [needOf(file)] : [])))
  expect(needsOf(/env\['WALRUS_EARLIER_BUILD'\]/)).toEqual(new Set(['a build of the last release']))
  expect(needsOf(/^import .*\b(java|franzGo|kafkaJars)\b.*kafka-clients/m)).toEqual(new Set(['a JVM or Go']))
})

test('no test is skipped unconditionally, or hides the others of its file', () => {
  const all = new Set([...sources, ...testFiles()])
  expect([...all].filter((file) => /\b(it|test|describe)\.(skip|todo|only)\b/.test(read(file)))).toEqual([])
})

test('no test or hook turns its time limit off', () => {
  const none = String.raw`(0|Infinity|Number\.POSITIVE_INFINITY)\b`
  // In the options before a test's function, as the argument after it, or in a configuration.
  const forms = [
    String.raw`\btimeout: ${none}[^{}()]*\},\s*(async\b|\(|\w+,?\s*\))`,
    String.raw`^(?<indent> *)(it|test|describe|(before|after)(All|Each))\b.*\n(\k<indent> .*\n|\n)*\k<indent>\}, ${none}\)`,
    `(test|hook)Timeout: (.* )?${none}`,
  ]
  const unlimited = new RegExp(forms.join('|'), 'm')
  const all = new Set([...sources, ...testFiles(), 'vitest.config.ts'])
  expect([...all].filter((file) => unlimited.test(read(file)))).toEqual([])
})

test('torture finds every simulation, and the command that replays a seed selects its file', () => {
  const simulations = simulationFiles()
  expect(simulations).toContain('packages/cluster/test/programs/limits.test.ts')
  expect(simulations).toContain('packages/cluster/test/disasters/host.test.ts')
  // Torture would miss a test that read these variables itself.
  const readers = sources.filter((file) => /env\['WALRUS_TORTURE_(SEEDS|FROM)'\]/.test(read(file)))
  expect(readers).toEqual(['packages/core/test/simulation/run-seeds.ts'])
  for (const file of simulations)
    for (const [, only] of read(file).matchAll(/\bseeds: \w+, only: '(.*?)'/g)) expect(file).toContain(only)
})
