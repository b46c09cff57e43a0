// Installs, builds, and runs one test tier (see test-tiers.mjs) or the given files: `npm test -- packages/core`.

import { rmSync } from 'node:fs'
import { commandFile, install, resultsFileOf, runNode } from './prepare.mjs'
import { findSeaweed, SERVER_MISSING } from './tools/s3-server.mjs'

const [tier = 'quick', ...vitestArguments] = process.argv.slice(2)
const hasFiles = vitestArguments.some((word) => !word.startsWith('-'))
/** @type {NodeJS.ProcessEnv} */
const env = { ...process.env, WALRUS_TEST_TIER: hasFiles ? undefined : tier, WALRUS_TEST_RESULTS: resultsFileOf(tier) }
if (tier === 'toolchains') env['WALRUS_TOOLCHAINS'] = 'all'

if (process.platform !== 'linux' && !hasFiles && tier !== 'quick') {
  process.stderr.write(`Skipped, because the ${tier} tests need Linux. 'npm test' and 'npm run smoke' run anywhere\n`)
  process.exit(0)
}

// Delete old results, so that they are not mistaken for those of a run that fails before its tests start.
await install()
rmSync(resultsFileOf(tier), { force: true })

// Vitest builds the packages (vitest-setup.mjs).
const status = await runNode(commandFile('vitest'), ['run', ...vitestArguments], { env })
if (tier === 'full' && !hasFiles && findSeaweed() === undefined) process.stderr.write(`${SERVER_MISSING}\n`)
process.exit(status)
