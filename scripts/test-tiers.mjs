// Assigns every test to one tier: `quick` (`npm test`), `full` (the rest of `.ci/run`) or `deep` (`npm run test:deep`).
//
// An entry names a folder, or a file without its `.test.ts`. The longest entry that matches a file decides, and a file that none matches is
// in the full tier. The option `{ tags: 'deep' }` moves a single test or suite to the deep tier.

import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { root } from './prepare.mjs'

/** @typedef {'quick' | 'full' | 'deep'} Tier */

/** @param {string} folder @param {string} names separated by spaces @returns {string[]} */
const below = (folder, names) => names.split(' ').map((name) => `${folder}/${name}`)

const [ACTORS, CLUSTER, COMMAND, CORE, KAFKA, STORE] = ['actors', 'cluster', 'command', 'core', 'kafka', 'store'].map(
  (name) => `packages/${name}/test`,
)

/** How many files run at once. Each keeps several threads busy but sometimes waits, and a third fills those gaps. More would only contend. */
export const WORKERS = 3
/** With this many files in a slice, the average one adds half a minute to `.ci/run`. */
const SLICE_FILES_MAX = 6

/** The files that need what `.ci/run` cannot count on. They are in the deep tier. */
export const NEEDS = {
  'a JVM or Go': [
    ...below(KAFKA, 'clients/clients compare wire/tables'),
    ...below(`${CLUSTER}/nodes`, 'kafka-failover kafka-secured'),
  ],
  'a build of the last release': below('test/released', 'busy-queue ingest pipeline shared upgrade wal'),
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
    ...below('scripts/test', 'docs portable tiers'),
  ],
  // Exceptions from the folders of the other tiers.
  full: [
    ...below(`${ACTORS}/simulation`, 'writer-store writer-wal'),
    ...below(`${CORE}/log`, 'state-file topic-store'),
    ...below(`${CLUSTER}/replication`, 'many-replicas partition'),
    `${STORE}/protocol/scale`,
    ...below('examples', 'bank-account job-flows kafka leaderboard live-feed/page typescript-pool'),
    'examples/semantic-search/example',
    ...below('bench/test', 'peers tally'),
    ...below(`${CLUSTER}/fuzz`, 'commits credentials frames'),
    `${CLUSTER}/kafka/simulation/stories`,
    `${KAFKA}/fuzz/kafka-codec`,
    `${STORE}/simulation/mirror`,
  ],
  deep: [
    ...Object.values(NEEDS).flat(),
    // Long procedures on real processes.
    ...below('test', 'runbook chaos release-data'),
    `${CLUSTER}/controller/running`,
    ...below(`${CLUSTER}/nodes`, 'backup clients cold-clients cold-refused excluded-nodes failing-leader health hosts'),
    ...below(`${CLUSTER}/nodes`, 'killed-nodes lost-files majority securing shortened store-tier threads waiting'),
    ...below(`${CLUSTER}/nodes`, 'restore rights'),
    ...below(STORE, 'chaos host/durability host/failures host/lost-objects host/recurring host/transactions'),
    `${COMMAND}/soak`,
    ...below('scripts/test', 'release toolchains'),
    'examples',
    'bench/test',
    // Slow simulations and searches.
    `${KAFKA}/fuzz`,
    ...below(ACTORS, 'journal/simulation/reminders memory/lane-slot-interleaving queue/progress'),
    ...below(CORE, 'backup/backup-power backup/cut simulation/exhaustive simulation/stories'),
    `${STORE}/simulation/opening-crashes`,
    ...below(CLUSTER, 'disasters fuzz kafka/cursors kafka/simulation shared/progress slow-jobs'),
    ...below(`${CLUSTER}/programs`, 'group-admin moving-partitions programs'),
    ...below(`${CLUSTER}/queue`, 'application-faults kills worker-faults'),
    ...below(`${CLUSTER}/applications`, 'bank denials local-records queues/progress queues/read-cost queues/seeds'),
    ...below(`${CLUSTER}/applications`, 'scheduling sinks stories transactions'),
    ...below(`${CLUSTER}/world`, 'backup balancing hand-trimmed limits many-clients outage securing stories'),
    ...below(`${CLUSTER}/world`, 'threads tier tier-copies tiered'),
    // Further kills and faults of features that the full tier already runs on real files, threads and processes.
    ...below(`${ACTORS}/log`, 'damaged-directory failing-disk leaks shared-syncs writer-death writer-death-mixed'),
    ...below(`${ACTORS}/log`, 'damaged-companions missing-folders moves shortened'),
    ...below(ACTORS, 'group/compaction group/edited-letters group/faults system/ends system/modules'),
    ...below(`${ACTORS}/entities`, 'kill repairs stray-errors'),
    ...below(`${ACTORS}/transaction`, 'crashes faults'),
    ...below(ACTORS, 'group/each-kill journal/kill subscription/kill system/environment transport/kill'),
    ...below(`${CLUSTER}/shared`, 'blocked features mirror relay unwell'),
    ...below(KAFKA, 'embedded/partitions embedded/shortened offsets/clients-in-turn'),
    `${STORE}/host/queues`,
    ...below(COMMAND, 'entity-repairs growing interrupt object-store on-call order other-tools rotated secured'),
    ...below('packages/console/test', 'lists queues secured'),
  ],
}

/** The full tier's longest files, which start first. */
export const LONG = [
  ...below('test', 'face released/programs released/rare-files released/released released/services'),
  ...below('scripts/test', 'budgets collections guides package tutorial'),
  ...below(ACTORS, 'queue/service-simulation system/addon-threads'),
  ...below(`${CLUSTER}/shared`, 'simulation takeover'),
  'packages/console/test/page',
]

/** Its projects have no lockfiles, so another package's release can fail it. It is a step of its own in the deep tier. */
export const TOOLCHAINS = 'scripts/test/toolchains.test.ts'

/** The files whose deep tests take about two minutes or more. They are in no slice, and start first in the deep tier. */
export const UNSLICED = [
  ...below('test', 'face release-data released/upgrade'),
  ...below('test/runbook', 'advice-nodes advice-outages backups disks full-cursors full-topic host nodes rescue'),
  ...below('test/runbook', 'full-queue secrets store'),
  ...below(ACTORS, 'log/many-cores queue/decode-cost queue/read-cost queue/saves'),
  ...below(COMMAND, 'object-store soak'),
  // It downloads a model and its runtime, which a slice must not depend on.
  'examples/semantic-search/real-model',
]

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

/** @param {string[]} entries @param {string} file */
const isListed = (entries, file) => entries.some((entry) => matches(entry, file))

/** @param {string} file @returns {string} */
export function tierOf(file) {
  const matching = Object.entries(ENTRIES).flatMap(([tier, entries]) =>
    entries.filter((entry) => matches(entry, file)).map(({ length }) => ({ tier, length })),
  )
  return matching.sort((left, right) => right.length - left.length)[0]?.tier ?? 'full'
}

/** The key of `NEEDS` that lists a file, if any. @param {string} file */
export const needOf = (file) => Object.entries(NEEDS).find(([, entries]) => isListed(entries, file))?.[0]

/** @param {string} file */
export const isLong = (file) => isListed(LONG, file) || isListed(UNSLICED, file)

/** @param {string} file @param {string[]} tags */
export const tierOfTest = (file, tags) => (tags.includes('deep') ? 'deep' : tierOf(file))

/** The files that may have tests of a tier. @param {string} tier */
export const filesOf = (tier) =>
  testFiles().filter(
    (file) => tierOf(file) === tier || (tier === 'deep' && DEEP_TAG.test(readFileSync(join(root, file), 'utf8'))),
  )

/** The files that have deep tests, except the toolchains. */
export const deepFiles = () => filesOf('deep').filter((file) => file !== TOOLCHAINS)

/** The files from which `.ci/run` takes its slice. */
export const rotatingFiles = () => deepFiles().filter((file) => !isListed(UNSLICED, file))

/**
 * Any `count` consecutive turns have every file once. The files are dealt like cards, because neighbours tend to be equally slow.
 *
 * @param {string[]} files @param {number} turn any non-negative integer
 */
export function partOfRotation(files, turn) {
  const count = Math.ceil(files.length / SLICE_FILES_MAX)
  const index = turn % count
  return { files: files.toSorted().filter((_, at) => at % count === index), number: index + 1, count }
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
