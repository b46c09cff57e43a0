// Writes the times that test runs have measured into the committed durations.

import { statSync, writeFileSync } from 'node:fs'
import { filesIn } from './build/transpile.mjs'
import { readOptions, refuse } from './options.mjs'
import { cacheDirectory, readJson } from './prepare.mjs'
import { DURATIONS, DURATIONS_FILE, refreshed, timesFileOf } from './test-durations.mjs'
import { testFiles } from './test-tiers.mjs'

const { positionals } = readOptions(
  'Updates scripts/test-durations.json from the test runs since its last change.',
  {},
  'files to read instead, such as node_modules/.cache/test-times-full.json of another checkout',
)

/** @param {string} file */
const changedAt = (file) => statSync(file).mtimeMs
const recent = filesIn(cacheDirectory)
  .flatMap((name) => /^test-times-(.+)\.json$/.exec(name)?.[1] ?? [])
  .map(timesFileOf)
  .filter((file) => changedAt(file) > changedAt(DURATIONS_FILE))
  .sort((left, right) => changedAt(left) - changedAt(right))
const runs = positionals.length > 0 ? positionals : recent
if (runs.length === 0) refuse("No tests have run since the durations changed; run a tier or 'npm test -- PATH' first")

const measured = runs.flatMap(readJson)
writeFileSync(DURATIONS_FILE, `${JSON.stringify(refreshed(DURATIONS, measured, testFiles()), null, 2)}\n`)
process.stdout.write(
  `Recorded ${new Set(measured.map(({ file }) => file)).size} files in scripts/test-durations.json\n`,
)
