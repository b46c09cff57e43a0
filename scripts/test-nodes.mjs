// Runs the tests once on each supported major version of Node.

import { spawnSync } from 'node:child_process'
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { delimiter, dirname, join } from 'node:path'
import { readOptions, refuse } from './options.mjs'
import { cacheDirectory, commandFile, prepare, readJson, root } from './prepare.mjs'
import { ENTRIES } from './test-tiers.mjs'
import { fetchNode, majorsSupported } from './tools/fetch-node.mjs'

const { values, positionals } = readOptions(
  'Runs the tests on each supported major version of Node.',
  {
    only: { type: 'string', default: majorsSupported.join(), help: 'major versions to test, separated by commas' },
    tier: { type: 'string', help: 'run only this tier: quick, full or deep' },
    update: { type: 'boolean', help: 'download the latest release of each version again' },
  },
  'arguments for Vitest, such as file names',
)
const majors = values.only.split(',').map((major) => major.trim())
for (const major of majors) {
  if (majorsSupported.includes(major)) continue
  refuse(`Node ${major} is not one of ${majorsSupported.join(', ')}`)
}
if (values.tier !== undefined && !Object.hasOwn(ENTRIES, values.tier))
  refuse(`--tier must be one of ${Object.keys(ENTRIES).join(', ')}; got '${values.tier}'`)

/** @param {string} major */
function testOn(major) {
  const { file, version } = fetchNode(major, values.update)
  const resultsFile = join(cacheDirectory, `vitest-results-${major}.json`)
  const logFile = join(cacheDirectory, `vitest-${major}.log`)
  rmSync(resultsFile, { force: true })
  const start = performance.now()
  const { status, stdout, stderr } = spawnSync(file, [commandFile('vitest'), 'run', ...positionals], {
    cwd: root,
    encoding: 'utf8',
    maxBuffer: 1 << 30,
    env: {
      ...process.env,
      // Tests that spawn plain `node` must get this version too.
      PATH: `${dirname(file)}${delimiter}${process.env['PATH'] ?? ''}`,
      WALRUS_TEST_TIER: values.tier,
      WALRUS_TEST_RESULTS: resultsFile,
    },
  })
  writeFileSync(logFile, stdout + stderr)
  const seconds = ((performance.now() - start) / 1000).toFixed(1)
  const results = existsSync(resultsFile) ? readJson(resultsFile) : undefined
  const counts = results
    ? `${results.numPassedTests} passed, ${results.numFailedTests} failed`
    : 'the run ended before its results were written'
  const isPassed = status === 0 && results !== undefined
  if (!isPassed) process.stderr.write(readFileSync(logFile, 'utf8'))
  process.stdout.write(`Node ${version}: ${isPassed ? 'ok' : 'FAILED'}, ${counts} (${seconds} s)\n`)
  return isPassed
}

await prepare()
let isAllPassed = true
for (const major of majors) {
  try {
    isAllPassed = testOn(major) && isAllPassed
  } catch (error) {
    process.stdout.write(`Node ${major}: FAILED, ${error instanceof Error ? error.message : error}\n`)
    isAllPassed = false
  }
}
process.exit(isAllPassed ? 0 : 1)
