// Runs a slice of the deep tier: one part of a rotation through its files, or the files that are named.

import { statSync } from 'node:fs'
import { join } from 'node:path'
import { buildEarlier, canBuild, LAST_RELEASE } from './bench/earlier-build.mjs'
import { git } from './git.mjs'
import { readOptions, refuse } from './options.mjs'
import { root, runNode } from './prepare.mjs'
import { deepFiles, needOf, partOfRotation, rotatingFiles, testFiles } from './test-tiers.mjs'

const { values, positionals } = readOptions(
  'Runs a few files of the deep tier. Each commit has the next part of a rotation.',
  {
    list: { type: 'boolean', help: 'only print the files' },
    'with-full': { type: 'boolean', help: 'run the full tier in the same processes, as .ci/run does' },
  },
  'the files or folders whose deep tests to run instead',
)

/** The number of commits. Without the whole history, the size of the tests, which also changes with most commits. */
function readTurn() {
  const count = git('rev-parse', '--is-shallow-repository') === 'false' && git('rev-list', '--count', 'HEAD')
  return count ? Number(count) : testFiles().reduce((bytes, file) => bytes + statSync(join(root, file)).size, 0)
}

/** @param {string} heading @param {string[]} files */
const print = (heading, files) => process.stdout.write(`${heading}:\n${files.map((file) => `  ${file}\n`).join('')}`)

let files = positionals.flatMap((path) => {
  const named = deepFiles().filter((file) => `${file}/`.startsWith(`${path}/`))
  return named.length > 0 ? named : refuse(`${path} is in no slice; run it with 'npm test -- ${path}'`)
})
if (files.length > 0) print('Files of the deep tier', files)
else {
  const part = partOfRotation(rotatingFiles(), readTurn())
  files = part.files
  print(`Part ${part.number} of ${part.count} of the deep tier`, files)
}
if (values.list) process.exit(0)

const env = { ...process.env }

/** Each provides what some files need, and says whether it could. @type {Record<string, () => Promise<boolean>>} */
const PROVIDERS = {
  'a JVM or Go': async () => (await runNode(join(root, 'scripts/tools/install-kafka-clients.mjs'), [])) === 0,
  'a build of the last release': async () => {
    if (!canBuild(LAST_RELEASE)) return false
    env['WALRUS_EARLIER_BUILD'] = buildEarlier(LAST_RELEASE)
    return true
  },
}
for (const [need, provide] of Object.entries(PROVIDERS)) {
  const needy = files.filter((file) => needOf(file) === need)
  if (needy.length === 0 || (await provide())) continue
  // Files that were asked for must run.
  if (positionals.length > 0) process.exitCode = 1
  print(`Left out, because they need ${need}`, needy)
  files = files.filter((file) => !needy.includes(file))
}
if (files.length === 0 && !values['with-full']) refuse('No file of this slice can run here')

env['WALRUS_TEST_SLICE'] = files.join()
const status = await runNode(join(root, 'scripts/test.mjs'), [values['with-full'] ? 'full' : 'slice'], { env })
if (status !== 0) process.exitCode = status
if (positionals.length === 0 && files.length > 0)
  process.stdout.write(`To repeat the slice: npm run suite slice -- ${files.join(' ')}\n`)
