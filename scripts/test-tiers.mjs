// Assigns every test to one tier: `quick` (`npm test`), `full` (the rest of `.ci/run`) or `deep` (`npm run test:deep`).
//
// An entry names a folder, or a file without its `.test.ts`. The longest entry that matches a file decides, and a file that none matches is
// in the full tier. A test is *marked* as deep by its file's entry, or by the option `{ tags: 'deep' }`. A marked test runs in the full tier
// all the same if its committed duration is a second or less, unless it needs a tool in `NEEDS`.

import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { root } from './prepare.mjs'
import { DURATIONS, isFast, sum } from './test-durations.mjs'

/** @typedef {'quick' | 'full' | 'deep'} Tier */

/** @param {string} folder @param {string} names separated by spaces @returns {string[]} */
const below = (folder, names) => names.split(' ').map((name) => `${folder}/${name}`)

const [ACTORS, CLUSTER, COMMAND, CORE, KAFKA, STORE] = ['actors', 'cluster', 'command', 'core', 'kafka', 'store'].map(
  (name) => `packages/${name}/test`,
)

/** How many files run at once. Each keeps several threads busy but sometimes waits, and a third fills those gaps. More would only contend. */
export const WORKERS = 3
/** The duration assumed for a file that has none recorded. */
const UNKNOWN_SECONDS = 10

/** The files that need what `.ci/run` cannot count on. Even their fast tests are in the deep tier. */
export const NEEDS = {
  'a JVM or Go': [
    ...below(KAFKA, 'clients/clients compare wire/tables'),
    ...below(`${CLUSTER}/nodes`, 'kafka-failover kafka-secured'),
  ],
  'builds of releases': below('test/released', 'busy-queue delayed-jobs queues revised-jobs shared upgrade wal'),
}

/** @type {Record<Tier, string[]>} */
export const ENTRIES = {
  // Smoke tests, the pure parts, and the main simulations.
  quick: [
    ...below(CORE, 'cursor format log segment'),
    ...below(ACTORS, 'kernel simulation journal/simulation'),
    ...below(`${ACTORS}/entities`, 'failing-alone own-offsets source-marks'),
    ...below('test', 'smoke runbook/pages'),
    ...below(CLUSTER, 'metadata raft relay replication client world/world'),
    ...below(`${CLUSTER}/security`, 'secret certificates own-certificates tls'),
    ...below(STORE, 'protocol simulation s3/settings s3/check-store'),
    ...below(KAFKA, 'groups wire/codec server/connections server/authentication'),
    ...below('scripts/test', 'docs durations portable slice tiers'),
  ],
  // Exceptions from the folders of the other tiers.
  full: [
    ...below(`${ACTORS}/simulation`, 'writer-store writer-wal'),
    ...below(`${CORE}/log`, 'state-file topic-store'),
    ...below(`${CLUSTER}/replication`, 'many-replicas partition'),
    `${STORE}/protocol/scale`,
    ...below('examples', 'bank-account job-flows kafka leaderboard'),
  ],
  deep: [
    ...Object.values(NEEDS).flat(),
    // Long procedures on real processes.
    ...below('test', 'runbook chaos release-data'),
    `${CLUSTER}/controller/running`,
    ...below(`${CLUSTER}/nodes`, 'backup clients cold-clients cold-refused excluded-nodes failing-leader health hosts'),
    ...below(
      `${CLUSTER}/nodes`,
      'killed-nodes lost-files majority rights securing shortened store-tier threads waiting',
    ),
    ...below(STORE, 'chaos host/durability host/failures host/lost-objects host/recurring host/transactions'),
    `${COMMAND}/soak`,
    'scripts/test/toolchains',
    'examples',
    'bench/test',
    // Slow simulations and searches.
    ...below(CORE, 'backup/backup-power backup/staged-backup simulation/exhaustive simulation/stories'),
    ...below(KAFKA, 'fuzz transactions/limits'),
    `${ACTORS}/journal/simulation/reminders`,
    ...below(`${ACTORS}/memory`, 'interleaving lane-slot-interleaving sync-words-interleaving'),
    ...below(CLUSTER, 'disasters fuzz kafka/cursors kafka/partitions kafka/simulation operations/pruning'),
    ...below(
      `${CLUSTER}/applications`,
      'bank local-records queues/seeds queues/storage scheduling sinks/cluster stories transactions',
    ),
    ...below(`${CLUSTER}/programs`, 'programs group-admin moving-partitions'),
    ...below(`${CLUSTER}/world`, 'backup balancing hand-trimmed limits many-clients outage securing threads'),
    ...below(`${CLUSTER}/world`, 'stories tier tier-backup tier-copies tiered'),
    ...below(`${STORE}/simulation`, 'opening-crashes mirror'),
    // Further kills and faults of features that the full tier already runs on real files, threads and processes.
    ...below(`${ACTORS}/log`, 'close damaged-companions failing-disk large-batch leaks missing-folders shared-syncs'),
    ...below(`${ACTORS}/log`, 'damaged-directory shortened writer-death writer-death-mixed'),
    ...below(`${ACTORS}/group`, 'compaction each-crash each-kill faults threads trimmed'),
    ...below(`${ACTORS}/entities`, 'kill repairs stray-errors'),
    ...below(`${ACTORS}/transaction`, 'crashes faults uses'),
    ...below(ACTORS, 'journal/kill subscription/kill transport/kill'),
    ...below(`${ACTORS}/system`, 'ends environment modules thread-flags'),
    ...below(KAFKA, 'embedded/listener embedded/partitions embedded/refusals embedded/shortened offsets'),
    ...below(COMMAND, 'forget gzip ingest interrupt node-log object-store on-call order other-tools'),
    ...below(COMMAND, 'resume rotated secured'),
    'packages/console/test/secured',
  ],
}

export const DEEP_TAG = /\btags: .*'deep'/

/** @param {string} folder @returns {string[]} */
function testFilesIn(folder) {
  return readdirSync(join(root, folder), { withFileTypes: true }).flatMap((entry) => {
    const path = `${folder}/${entry.name}`
    if (entry.isDirectory()) return ['node_modules', 'dist'].includes(entry.name) ? [] : testFilesIn(path)
    return path.endsWith('.test.ts') ? [path] : []
  })
}

/** All test files, relative to the root. */
export const testFiles = () => ['packages', 'test', 'examples', 'scripts', 'bench'].flatMap(testFilesIn)

/** @param {string} entry @param {string} file */
export const matches = (entry, file) => file === `${entry}.test.ts` || file.startsWith(`${entry}/`)

/** @param {string} file @returns {string} */
export function tierOf(file) {
  const matching = Object.entries(ENTRIES).flatMap(([tier, entries]) =>
    entries.filter((entry) => matches(entry, file)).map(({ length }) => ({ tier, length })),
  )
  return matching.sort((left, right) => right.length - left.length)[0]?.tier ?? 'full'
}

/** The key of `NEEDS` that lists a file, if any. @param {string} file */
export const needOf = (file) =>
  Object.entries(NEEDS).find(([, entries]) => entries.some((entry) => matches(entry, file)))?.[0]

/** The releases whose builds a file asks for by version (test/released/built-release.ts). @param {string} file */
export const releasesNeededBy = (file) =>
  [...readFileSync(join(root, file), 'utf8').matchAll(/\bbuiltRelease\('([\d.]+)'\)/g)].map(([, version]) => version)

/** @param {string} file @param {string[]} tags */
export const isMarked = (file, tags) => tags.includes('deep') || tierOf(file) === 'deep'

/** @param {string} file @param {string} name @returns {string} */
const tierOfMarked = (file, name) => (isFast(DURATIONS.tests[file]?.[name]) && !needOf(file) ? 'full' : 'deep')

/** @param {string} file @param {string} name the test's title after those of its suites, joined by ` > ` @param {string[]} tags */
export const tierOfTest = (file, name, tags) => (isMarked(file, tags) ? tierOfMarked(file, name) : tierOf(file))

/** The files that may have tests of a tier. @param {string} tier */
export function filesOf(tier) {
  /** @param {string} file */
  const hasMarkedTests = (file) =>
    tier === 'deep'
      ? DEEP_TAG.test(readFileSync(join(root, file), 'utf8'))
      : Object.keys(DURATIONS.tests[file] ?? {}).some((name) => tierOfMarked(file, name) === tier)
  return testFiles().filter((file) => tierOf(file) === tier || hasMarkedTests(file))
}

/** The deep tier's files without the toolchains, whose projects have no lockfiles, so that another package's release can fail them. */
export const sliceableFiles = () => filesOf('deep').filter((file) => file !== 'scripts/test/toolchains.test.ts')

/** The recorded duration of a file's tests in some tiers. @param {string} file @param {string[]} tiers */
export function secondsOf(file, tiers) {
  const parts = Object.entries(DURATIONS.tests[file] ?? {}).map(([name, seconds]) => ({
    tier: tierOfMarked(file, name),
    seconds,
  }))
  if (file in DURATIONS.files) parts.push({ tier: tierOf(file), seconds: DURATIONS.files[file] })
  const run = parts.filter(({ tier }) => tiers.includes(tier))
  return run.length === 0 && !(file in DURATIONS.tests) ? UNKNOWN_SECONDS : sum(run.map(({ seconds }) => seconds))
}

/** The files whose deep tests run in addition to the tier's. test-slice.mjs sets the variable. @param {NodeJS.ProcessEnv} env */
export const sliceOf = (env) => env['WALRUS_TEST_SLICE']?.split(',').filter(Boolean) ?? []

/** The tiers whose tests of a file run with these variables. @param {string} file @param {NodeJS.ProcessEnv} env */
export function tiersRun(file, env) {
  const tier = env['WALRUS_TEST_TIER'] ?? ''
  if (tier !== 'slice' && !Object.hasOwn(ENTRIES, tier)) return Object.keys(ENTRIES)
  return sliceOf(env).includes(file) ? [tier, 'deep'] : [tier]
}

/** The test files that call `runSeeds`, directly or through a helper that they import. `npm run faults torture` runs them. */
export function simulationFiles() {
  /** @param {string} path */
  const callsRunSeeds = (path) => existsSync(path) && /(?<!function )\brunSeeds\(/.test(readFileSync(path, 'utf8'))
  return testFiles().filter((file) => {
    const path = join(root, file)
    const imports = [...readFileSync(path, 'utf8').matchAll(/ from '(\.[^']*)\.js'/g)]
    return [path, ...imports.map(([, name]) => join(dirname(path), `${name}.ts`))].some(callsRunSeeds)
  })
}
