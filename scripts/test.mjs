// Installs, builds, and runs one test tier (see vitest.config.ts) or the given files: `npm test -- packages/core`.

import { rmSync } from 'node:fs'
import { buildEarlier, hasCommit, LAST_RELEASE } from './bench/earlier-build.mjs'
import { commandFile, install, prepare, resultsFileOf, runNode } from './prepare.mjs'
import { findSeaweed, SERVER_MISSING } from './tools/s3-server.mjs'

const [tier = 'quick', ...vitestArguments] = process.argv.slice(2)
const hasFiles = vitestArguments.some((word) => !word.startsWith('-'))
/** @type {NodeJS.ProcessEnv} */
const env = { ...process.env, WALRUS_TEST_TIER: hasFiles ? undefined : tier, WALRUS_TEST_RESULTS: resultsFileOf(tier) }

// Delete old results, so that they are not mistaken for those of a run that fails before its tests start.
await install()
rmSync(resultsFileOf(tier), { force: true })
await prepare()

let typesStatus = 0
if (tier === 'full' && !hasFiles) {
  typesStatus = await runNode(commandFile('typescript', 'tsc'), ['-p', 'tsconfig.test.json'])
  if (hasCommit(LAST_RELEASE)) env['WALRUS_EARLIER_BUILD'] ??= buildEarlier(LAST_RELEASE)
  else process.stderr.write("The upgrade tests are skipped: run 'git fetch --unshallow' to get the last release\n")
}
const testStatus = await runNode(commandFile('vitest'), ['run', ...vitestArguments], { env })
if (tier === 'full' && !hasFiles && findSeaweed() === undefined) process.stderr.write(`${SERVER_MISSING}\n`)
if (typesStatus !== 0) process.stderr.write('The tests do not type-check\n')
process.exit(testStatus || typesStatus)
