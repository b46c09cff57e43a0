// The deep tier: the slow tests, of which `.ci/run` runs only a slice, and a search for bugs on fresh seeds. It continues after a failure, and ends with
// the result and the command of each step.

import { spawnSync } from 'node:child_process'
import { createHash, randomInt } from 'node:crypto'
import { join } from 'node:path'
import { ignorePrebuilt } from './bench/earlier-build.mjs'
import { readOptions, refuse } from './options.mjs'
import { prepare, readJson, root, runNode } from './prepare.mjs'
import { RESULTS_FILE, recordResult, resultsOf } from './release/results.mjs'
import { sum } from './test-durations.mjs'
import { sliceableFiles } from './test-tiers.mjs'

/**
 * @typedef {object} Part
 * @property {(minutes: number) => string[]} steps each a script in this folder, with its arguments
 * @property {number} [share] of `--minutes`, relative to the other parts. Without one, the part has a fixed amount of work.
 * @property {boolean} [usesSources] it builds or packs the product itself, so it counts as loading all of it
 */

/** The soak test needs this long to trim every internal topic. */
const SOAK_MINUTES = 20

/** Tests are skipped without these, and a release must not record that as a pass. */
const OPTIONAL_TOOLS = [
  ['sh', '-c', 'test -n "$WALRUS_CHROMIUM" || which chromium || which chromium-browser || which google-chrome'],
  ['openssl', 'version'],
  ['python3', '-c', 'import msgpack, xxhash'],
  ['unshare', '--user', '--map-root-user', '--mount', 'true'],
]

/** One step for each package's tests, so that a fix repeats only those that load it. */
const testFolders = () => new Set(sliceableFiles().map((file) => file.replace(/^((?:packages\/)?[^/]+).*/, '$1')))

/** @type {Record<string, Part>} */
const PARTS = {
  tests: { steps: () => [...testFolders()].map((folder) => `test-slice.mjs ${folder}`) },
  toolchains: {
    usesSources: true,
    steps: () => ['test-install.mjs', 'test.mjs toolchains scripts/test/toolchains.test.ts'],
  },
  smoke: {
    usesSources: true,
    steps: () => ['node', 'wine', 'bun', 'macos-stand-in'].map((name) => `smoke.mjs --on ${name}`),
  },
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
      ['--sabotage', `--minutes ${minutes}`].map((how) => `power.mjs ${how}${values.release ? ' --required' : ''}`),
  },
  mutants: { share: 2, usesSources: true, steps: (minutes) => [`mutation/mutants.mjs --minutes ${minutes}`] },
}

const { values } = readOptions('Runs the slow tests, and searches for bugs with fresh seeds, faults and mutants.', {
  minutes: { type: 'number', default: '60', help: 'time that seeds, faults, chaos, judge, power and mutants share' },
  only: { type: 'string', default: Object.keys(PARTS).join(), help: 'parts to run, separated by commas' },
  release: {
    type: 'boolean',
    help: `skip the steps that this product has passed, and record the others in ${RESULTS_FILE}`,
  },
  list: { type: 'boolean', help: 'only print the steps' },
})
const parts = values.only.split(',').map((name) => {
  if (!Object.hasOwn(PARTS, name)) refuse(`Unknown part '${name}'; choose from ${Object.keys(PARTS).join(', ')}`)
  return PARTS[name]
})
if (Number(values.minutes) === 0) refuse('--minutes must be at least 1')
if (process.platform !== 'linux') refuse("The deep tier needs Linux. 'npm test' and 'npm run smoke' run anywhere")
if (values.release && !values.list && parts.includes(PARTS['tests']))
  for (const [file, ...words] of OPTIONAL_TOOLS)
    if (spawnSync(file, words).status !== 0)
      refuse(
        `'${[file, ...words].join(' ')}' fails, so tests would be skipped; '.ci/run deep --release' installs their tools`,
      )
if (values.release) ignorePrebuilt()
await prepare()

const { version } = readJson(join(root, 'package.json'))
/** A release keeps its seed, so that a step that has failed meets the same faults again. */
const seed = values.release
  ? 1 + (createHash('sha256').update(version).digest().readUInt32BE() % 1e9)
  : randomInt(1, 1e9)

/** @param {string} step */
async function run(step) {
  const command = `node scripts/${step}`
  process.stdout.write(`== ${command}\n`)
  const [script, ...words] = step.split(' ')
  const startMs = performance.now()
  const passed = (await runNode(join(root, 'scripts', script), words)) === 0
  const minutes = ((performance.now() - startMs) / 60_000).toFixed(1)
  return { passed, report: [`${passed ? 'passed' : 'FAILED'} ${minutes.padStart(6)} min  ${command}`] }
}

/** @param {string} step @param {Part} part */
async function runAndRecord(step, part) {
  // The sources may have changed during the last step.
  await prepare()
  return recordResult(root, step, () => run(step), part)
}

// A release may run the parts one by one, and each must then do the same work.
const shares = sum((values.release ? Object.values(PARTS) : parts).map(({ share = 0 }) => share))
const held = values.release ? await resultsOf(root) : undefined
const lines = []
for (const part of parts) {
  for (const step of part.steps(Math.max(1, Math.round((Number(values.minutes) * (part.share ?? 0)) / shares)))) {
    const earlier = held?.get(step)
    if (earlier?.passed) lines.push(`${earlier.report}  (recorded on ${earlier.at.slice(0, 10)})`)
    else if (values.list) lines.push(`${'to run'.padEnd(19)}node scripts/${step}`)
    else {
      const { passed, report } = await (values.release ? runAndRecord(step, part) : run(step))
      lines.push(`${report}${earlier ? `  (FAILED on ${earlier.at.slice(0, 10)}, with the same product)` : ''}`)
      if (!passed) process.exitCode = 1
    }
  }
}
process.stdout.write(`\n${lines.join('\n')}\n`)
