// Runs a slice of the deep tier: the files nearest to the latest changes, and one part of a rotation through all files.

import { statSync } from 'node:fs'
import { join } from 'node:path'
import { buildEarlier, canBuild, LAST_RELEASE, releaseBuilds } from './bench/earlier-build.mjs'
import { chooseSlice } from './choose-slice.mjs'
import { git } from './git.mjs'
import { readOptions, refuse } from './options.mjs'
import { root, runNode } from './prepare.mjs'
import { sum, timesFileOf } from './test-durations.mjs'
import { needOf, releasesNeededBy, secondsOf, sliceableFiles, testFiles, WORKERS } from './test-tiers.mjs'

const SLICE_SECONDS = 90
const COMMITS_READ = 30

const { values, positionals } = readOptions(
  'Runs about 90 seconds of the deep tier: the files nearest to the latest changes, and one part of a rotation.',
  {
    list: { type: 'boolean', help: 'only print the files' },
    'with-full': { type: 'boolean', help: 'run the full tier in the same processes, as .ci/run does' },
  },
  'the files or folders whose deep tests to run instead',
)

/** The uncommitted paths, and those of each recent commit. A commit without a parent, as in a shallow clone, shows no change. */
function readChanges() {
  const uncommitted = [git('diff', '--name-only', 'HEAD'), git('ls-files', '--others', '--exclude-standard')].join('\n')
  const log = git('log', `-${COMMITS_READ}`, '--min-parents=1', '--no-merges', '--name-only', '--format=%x00') ?? ''
  return [uncommitted, ...log.split('\0').slice(1)].map((text) => text.split('\n').filter(Boolean))
}

/** The number of commits. Without the whole history, the size of the tests, which also changes with most commits. */
function readTurn() {
  const count = git('rev-parse', '--is-shallow-repository') === 'false' && git('rev-list', '--count', 'HEAD')
  return count ? Number(count) : sum(testFiles().map((file) => statSync(join(root, file)).size))
}

const seconds = Object.fromEntries(sliceableFiles().map((file) => [file, secondsOf(file, ['deep'])]))

/** @param {string} heading @param {string[]} files */
function print(heading, files) {
  const lines = files.map((file) => `${seconds[file].toFixed(0).padStart(8)} s  ${file}\n`)
  if (files.length > 0) process.stdout.write(`${heading}:\n${lines.join('')}`)
}

let files = positionals.flatMap((path) => {
  const named = Object.keys(seconds).filter((file) => `${file}/`.startsWith(`${path}/`))
  return named.length > 0 ? named : refuse(`${path} is in no slice; run it with 'npm test -- ${path}'`)
})
if (files.length === 0) {
  const sliceSeconds = SLICE_SECONDS * WORKERS
  const { near, rotating, part, parts } = chooseSlice({
    seconds,
    sliceSeconds,
    changes: readChanges(),
    turn: readTurn(),
  })
  print("The deep tier's files nearest to the latest changes", near)
  print(`Part ${part} of ${parts} of the deep tier`, rotating)
  files = [...near, ...rotating]
}
if (values.list) process.exit(0)

const env = { ...process.env }

/** @param {string[]} needy */
async function provideBuilds(needy) {
  const versions = needy.flatMap(releasesNeededBy)
  if (![LAST_RELEASE, ...versions].every(canBuild)) return false
  env['WALRUS_EARLIER_BUILD'] = buildEarlier(LAST_RELEASE)
  env['WALRUS_RELEASE_BUILDS'] = releaseBuilds(versions)
  return true
}

/** Each provides what some files need, and says whether it could. @type {Record<string, (needy: string[]) => Promise<boolean>>} */
const PROVIDERS = {
  'a JVM or Go': async () => (await runNode(join(root, 'scripts/tools/install-kafka-clients.mjs'), [])) === 0,
  'builds of releases': provideBuilds,
}
for (const [need, provide] of Object.entries(PROVIDERS)) {
  const needy = files.filter((file) => needOf(file) === need)
  if (needy.length === 0 || (await provide(needy))) continue
  // Files that were asked for must run.
  if (positionals.length > 0) process.exitCode = 1
  print(`Left out, because they need ${need}`, needy)
  files = files.filter((file) => !needy.includes(file))
}
if (files.length === 0 && !values['with-full']) refuse('No file of this slice can run here')

env['WALRUS_TEST_SLICE'] = files.join()
// Each step of the deep tier keeps its own times, for `npm run test:durations`.
if (positionals.length === 1) env['WALRUS_TEST_TIMES'] = timesFileOf(positionals[0].replace(/\W/g, '-'))
const status = await runNode(join(root, 'scripts/test.mjs'), [values['with-full'] ? 'full' : 'slice'], { env })
if (status !== 0) process.exitCode = status
if (positionals.length === 0 && files.length > 0)
  process.stdout.write(`To repeat the slice: npm run suite slice -- ${files.join(' ')}\n`)
