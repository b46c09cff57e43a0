import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { expect, test } from 'vitest'
import { RELEASES } from '../bench/earlier-build.mjs'
import { packageFolders, root } from '../prepare.mjs'
import { DURATIONS } from '../test-durations.mjs'
import {
  DEEP_TAG,
  ENTRIES,
  filesOf,
  matches,
  needOf,
  releasesNeededBy,
  simulationFiles,
  testFiles,
  tierOf,
  tierOfTest,
  tiersRun,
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

test('no test of under a second is in the deep tier, unless it needs a tool that .ci/run cannot count on', () => {
  const existing = new Set(testFiles())
  const full = new Set(filesOf('full'))
  const fast = Object.entries(DURATIONS.tests)
    .filter(([file]) => existing.has(file) && needOf(file) === undefined)
    .flatMap(([file, tests]) => Object.keys(tests).flatMap((name) => (tests[name] <= 1 ? [{ file, name }] : [])))
  expect(fast.filter(({ file, name }) => tierOfTest(file, name, ['deep']) !== 'full' || !full.has(file))).toEqual([])
})

test('a new or renamed test is in a tier that loads its file', () => {
  const loaded = Object.fromEntries(Object.keys(ENTRIES).map((tier) => [tier, new Set(filesOf(tier))]))
  for (const file of testFiles())
    for (const tags of DEEP_TAG.test(read(file)) ? [[], ['deep']] : [[]])
      expect(loaded[tierOfTest(file, 'a test without a duration', tags)].has(file), file).toBe(true)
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
  expect(needsOf(/env\['WALRUS_EARLIER_BUILD'\]|\bbuiltRelease\(/)).toEqual(new Set(['builds of releases']))
  expect(needsOf(/^import .*\b(java|franzGo|kafkaJars)\b.*kafka-clients/m)).toEqual(new Set(['a JVM or Go']))
})

test('a test names each release that it needs so that the deep tier builds it', () => {
  expect(releasesNeededBy('test/released/queues.test.ts')).toEqual(['0.6.0'])
  for (const file of sources) {
    const versions = file.endsWith('.test.ts') ? releasesNeededBy(file) : []
    expect(read(file).match(/\bbuiltRelease\(/g) ?? [], file).toHaveLength(versions.length)
    expect(Object.keys(RELEASES), file).toEqual(expect.arrayContaining(versions))
  }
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
