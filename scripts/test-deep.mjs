// The deep tier: the slow tests, of which `.ci/run` runs only a slice, and a search for bugs on fresh seeds. With `--release`, it clones
// a commit and runs that commit's own copy of this script.

import { spawnSync } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { join, resolve } from 'node:path'
import { ignorePrebuilt } from './bench/earlier-build.mjs'
import { runChild } from './child.mjs'
import { runSteps } from './deep-steps.mjs'
import { fullHashOf } from './git.mjs'
import { readOptions, refuse } from './options.mjs'
import { root } from './prepare.mjs'
import { cloneAt, lockMachine } from './release/clone.mjs'
import { deepFiles, TOOLCHAINS } from './test-tiers.mjs'

/**
 * @typedef {object} Part
 * @property {(minutes: number) => string[]} steps each a script in this folder, with its arguments
 * @property {number} [share] of `--minutes`, relative to the other parts. Without one, the part has a fixed amount of work.
 */

/** The soak test needs this long to trim every internal topic. */
const SOAK_MINUTES = 20

/** Tests are skipped without these, and a release must not take that for a pass. */
const OPTIONAL_TOOLS = [
  ['sh', '-c', 'test -n "$WALRUS_CHROMIUM" || which chromium || which chromium-browser || which google-chrome'],
  ['openssl', 'version'],
  ['python3', '-c', 'import msgpack, xxhash'],
  ['unshare', '--user', '--map-root-user', '--mount', 'true'],
]

const seed = randomInt(1, 1e9)

/** One step for each package's tests, so that a failed step is quick to repeat. */
function testFolders() {
  return [...new Set(deepFiles().map((file) => file.replace(/^((?:packages\/)?[^/]+).*/, '$1')))]
}

/** @type {Record<string, Part>} */
const PARTS = {
  tests: { steps: () => testFolders().map((folder) => `test-slice.mjs ${folder}`) },
  toolchains: { steps: () => ['test-install.mjs', `test.mjs toolchains ${TOOLCHAINS}`] },
  smoke: { steps: () => ['node', 'wine', 'bun', 'macos-stand-in'].map((name) => `smoke.mjs --on ${name}`) },
  kafka: {
    steps: () =>
      ['franz-go', 'transactions'].flatMap((name) => [0, 3].map((nodes) => `tools/kafka-${name}.mjs --nodes ${nodes}`)),
  },
  soak: { steps: () => ['', ' --shared', ' --cluster'].map((how) => `soak.mjs --minutes ${SOAK_MINUTES}${how}`) },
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
  power: {
    share: 2,
    steps: (minutes) =>
      ['--sabotage', `--minutes ${minutes}`].map((how) => `power.mjs ${how}${isRequired ? ' --required' : ''}`),
  },
  mutants: { share: 2, steps: (minutes) => [`mutation/mutants.mjs --minutes ${minutes}`] },
}

const { values } = readOptions('Runs the slow tests, and searches for bugs with fresh seeds, faults and mutants.', {
  minutes: { type: 'number', default: '60', help: 'time that seeds, faults, chaos, judge, power and mutants share' },
  only: { type: 'string', default: Object.keys(PARTS).join(), help: 'parts to run, separated by commas' },
  release: { type: 'string', help: 'test this commit, in a fresh clone and with --required' },
  required: { type: 'boolean', help: 'fail where tests would be skipped for lack of a tool or a loop device' },
  logs: { type: 'string', help: 'folder for the summary and the logs of failed steps (a new one in .cache/deep)' },
  list: { type: 'boolean', help: 'only print the steps' },
})
const parts = values.only.split(',').map((name) => {
  if (!Object.hasOwn(PARTS, name)) refuse(`Unknown part '${name}'; choose from ${Object.keys(PARTS).join(', ')}`)
  return PARTS[name]
})
if (Number(values.minutes) === 0) refuse('--minutes must be at least 1')
if (process.platform !== 'linux') refuse("The deep tier needs Linux. 'npm test' and 'npm run smoke' run anywhere")
const commit =
  values.release === undefined
    ? undefined
    : (fullHashOf(values.release) ?? refuse(`--release must name a commit, such as HEAD; got '${values.release}'`))
const isRequired = values.required || commit !== undefined

const shares = parts.reduce((sum, { share = 0 }) => sum + share, 0)
const steps = parts.flatMap(({ steps, share = 0 }) =>
  steps(Math.max(1, Math.round((Number(values.minutes) * share) / shares))),
)
if (values.list) {
  process.stdout.write(steps.map((step) => `node scripts/${step}\n`).join(''))
  process.exit(0)
}

if (isRequired && parts.includes(PARTS['tests']))
  for (const [file, ...words] of OPTIONAL_TOOLS)
    if (spawnSync(file, words).status !== 0)
      refuse(`'${[file, ...words].join(' ')}' fails, so tests would be skipped; '.ci/run deep' installs their tools`)

const startedAt = new Date().toISOString().replace(/[:.]/g, '-')
const logs =
  values.logs === undefined
    ? join(root, '.cache/deep', commit === undefined ? startedAt : `${startedAt}-${commit.slice(0, 8)}`)
    : resolve(process.env['INIT_CWD'] ?? '.', values.logs)

if (commit === undefined) process.exitCode = await runSteps(['build.mjs', ...steps], logs)
else {
  await lockMachine()
  ignorePrebuilt()
  const clone = cloneAt(commit)
  process.stdout.write(`Testing ${commit} in ${clone}. Run nothing else on this machine meanwhile\n`)
  const words = ['--only', values.only, '--minutes', values.minutes, '--required', '--logs', logs]
  const { status } = await runChild(process.execPath, ['scripts/test-deep.mjs', ...words], {
    cwd: clone,
    stdio: 'inherit',
  })
  process.stdout.write(`${commit} has ${status === 0 ? '' : 'NOT '}passed these parts: ${values.only}\n`)
  process.exitCode = status
}
