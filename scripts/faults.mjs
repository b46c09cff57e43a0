// Faults on real files and with all threads, in numbers that the tests of every day leave out:
// `npm run faults -- --kills 500 --damaged 1000 --stories 200`. What is left out is not run.

import { buildEarlier, LAST_RELEASE } from './bench/earlier-build.mjs'
import { readOptions } from './options.mjs'
import { commandFile, prepare, runNode } from './prepare.mjs'

/** What is asked for, the variable that says how often, and the test that reads it. @type {Record<string, [string, string]>} */
const CAMPAIGNS = {
  kills: ['WALRUS_KILLS', 'packages/actors/test/log/crash.test.ts'],
  damaged: ['WALRUS_DAMAGED_VARIANTS', 'packages/actors/test/log/damaged-directory.test.ts'],
  stories: ['WALRUS_MODEL_RUNS', 'packages/actors/test/model/whole-log.test.ts'],
  upgrades: ['WALRUS_UPGRADES', 'packages/cluster/test/released/upgrade.test.ts'],
}
const { values } = readOptions('Runs the faults on real files, with all threads, as often as is asked for.', {
  kills: { type: 'number', help: 'how often a process that writes is killed' },
  damaged: { type: 'number', help: 'how many damaged variants of a directory are opened, in each mode of recovery' },
  stories: { type: 'number', help: 'how many stories of commands are compared with the model' },
  upgrades: { type: 'number', help: 'how often three nodes under load go from an earlier build to this one, and back' },
  earlier: { type: 'string', default: LAST_RELEASE, help: 'the version or commit of that build' },
  seed: { type: 'number', default: String(Date.now() % 1e9), help: 'the seed of the random choices' },
})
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
