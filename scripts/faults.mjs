// Runs the fault tests with real files and threads, for more iterations than the regular test run:
// `npm run faults files -- --kills 500 --damaged 1000 --stories 200`. A campaign runs only if its option is given.

import { buildEarlier, LAST_RELEASE } from './bench/earlier-build.mjs'
import { readOptions } from './options.mjs'
import { commandFile, prepare, runNode } from './prepare.mjs'

/** For each option, the variable that sets the iteration count and the test that reads it. @type {Record<string, [string, string]>} */
const CAMPAIGNS = {
  kills: ['WALRUS_KILLS', 'packages/actors/test/log/crash.test.ts'],
  damaged: ['WALRUS_DAMAGED_VARIANTS', 'packages/actors/test/log/damaged-directory.test.ts'],
  stories: ['WALRUS_MODEL_RUNS', 'packages/actors/test/model/whole-log.test.ts'],
  upgrades: ['WALRUS_UPGRADES', 'test/released/upgrade.test.ts'],
}
const { values } = readOptions(
  'Runs the fault tests with real files and threads, for the given number of iterations.',
  {
    kills: { type: 'number', help: 'number of times to kill a writing process' },
    damaged: { type: 'number', help: 'number of corrupted directories to open in each recovery mode' },
    stories: { type: 'number', help: 'number of random command sequences to compare with the model' },
    upgrades: {
      type: 'number',
      help: 'number of times to upgrade three nodes under load from an earlier build, and roll back',
    },
    earlier: { type: 'string', default: LAST_RELEASE, help: 'version or commit of the earlier build' },
    seed: { type: 'number', default: String(Date.now() % 1e9), help: 'random seed' },
  },
)
/** @type {NodeJS.ProcessEnv} */
const env = { ...process.env, WALRUS_TEST_SEED: values.seed }
const files = ['packages/actors/test/log/places.test.ts']
for (const [name, [variable, file]] of Object.entries(CAMPAIGNS)) {
  const count = values[/** @type {'kills' | 'damaged' | 'stories' | 'upgrades'} */ (name)]
  if (count === undefined) continue
  env[variable] = count
  files.push(file)
}
await prepare()
if (values.upgrades !== undefined) env['WALRUS_EARLIER_BUILD'] = buildEarlier(values.earlier)
process.exit(await runNode(commandFile('vitest'), ['run', ...files, '--reporter=default'], { env }))
