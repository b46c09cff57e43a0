// The deep tier: the slow tests, of which `.ci/run` runs only a slice, and a search for bugs on fresh seeds. It continues after a failure, and ends with
// the result and the command of each step.

import { randomInt } from 'node:crypto'
import { join } from 'node:path'
import { readOptions, refuse } from './options.mjs'
import { prepare, root, runNode } from './prepare.mjs'

/**
 * @typedef {object} Part
 * @property {number} share of `--minutes`, relative to the other parts that run. With 0, the part has a fixed amount of work.
 * @property {(minutes: number) => string[]} steps each a script in this folder, with its arguments
 */

const seed = randomInt(1, 1e9)

/** @type {Record<string, Part>} */
const PARTS = {
  tests: { share: 0, steps: () => ['tools/install-kafka-clients.mjs', `test.mjs deep --shard=${values.shard}`] },
  toolchains: { share: 0, steps: () => ['test-install.mjs', 'test.mjs toolchains scripts/test/toolchains.test.ts'] },
  smoke: { share: 0, steps: () => ['node', 'wine', 'bun', 'macos-stand-in'].map((name) => `smoke.mjs --on ${name}`) },
  seeds: { share: 5, steps: (minutes) => [`torture.mjs --minutes ${minutes}`] },
  // These counts take about a minute on two cores.
  faults: {
    share: 1,
    steps: (n) => [`faults.mjs --kills ${20 * n} --damaged ${40 * n} --stories ${10 * n} --seed ${seed}`],
  },
  chaos: {
    share: 1,
    steps: (n) => [`chaos.mjs --seconds ${30 * n} --seed ${seed}`, `chaos.mjs --losses ${2 * n} --seed ${seed}`],
  },
  judge: {
    share: 1,
    steps: (minutes) =>
      ['', ' --mixed', ' --shared', ' --shared --mixed'].map(
        (how) => `judge.mjs --seconds ${15 * minutes} --seed ${seed}${how}`,
      ),
  },
  // Its least work takes about 40 minutes on two cores.
  power: { share: 2, steps: (minutes) => ['power.mjs --sabotage', `power.mjs --minutes ${minutes}`] },
  mutants: { share: 2, steps: (minutes) => [`mutation/mutants.mjs --minutes ${minutes}`] },
}

const { values } = readOptions('Runs the slow tests, and searches for bugs with fresh seeds, faults and mutants.', {
  minutes: { type: 'number', default: '60', help: 'time that seeds, faults, chaos, judge, power and mutants share' },
  only: { type: 'string', default: Object.keys(PARTS).join(), help: 'parts to run, separated by commas' },
  shard: { type: 'string', default: '1/1', help: "I/N splits the part 'tests' into N, and runs the Ith" },
})
const parts = values.only.split(',').map((name) => {
  if (!Object.hasOwn(PARTS, name)) refuse(`Unknown part '${name}'; choose from ${Object.keys(PARTS).join(', ')}`)
  return PARTS[name]
})
const [, shard, shards] = /^([1-9]\d*)\/(\d+)$/.exec(values.shard) ?? []
if (!(Number(shard) <= Number(shards))) refuse(`--shard must be I/N, with I from 1 to N; got '${values.shard}'`)
if (Number(values.minutes) === 0) refuse('--minutes must be at least 1')
if (process.platform !== 'linux') refuse("The deep tier needs Linux. 'npm test' and 'npm run smoke' run anywhere")
await prepare()

const shares = parts.reduce((sum, { share }) => sum + share, 0)
const lines = []
for (const { share, steps } of parts) {
  for (const step of steps(Math.max(1, Math.round((Number(values.minutes) * share) / shares)))) {
    const command = `node scripts/${step}`
    process.stdout.write(`== ${command}\n`)
    const [script, ...words] = step.split(' ')
    const startMs = performance.now()
    const status = await runNode(join(root, 'scripts', script), words)
    const minutes = ((performance.now() - startMs) / 60_000).toFixed(1)
    lines.push(`${status === 0 ? 'passed' : 'FAILED'} ${minutes.padStart(6)} min  ${command}\n`)
    if (status !== 0) process.exitCode = 1
  }
}
process.stdout.write(`\n${lines.join('')}`)
