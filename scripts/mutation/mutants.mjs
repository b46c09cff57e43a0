// Removes each sync, each checksum check and each bounds check of the storage engine in turn, and each rule of a partition's copies and of Raft
// peers, and runs against what is left the tests that it mattered to in a run before:
// `npm run mutants [-- --only PART --from NUMBER --seeds N --tests PART,PART --jobs N --list]`. Exit code 1 where the tests do not notice one that
// scripts/mutation/unnoticed.mjs gives no reason for. It works on a copy.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { readOptions, refuse } from '../options.mjs'
import { prepare, root } from '../prepare.mjs'
import { configureTests, copyTree } from './copy-tree.mjs'
import { builtFile, findMutants, nameOf, withSwitches } from './find-mutants.mjs'
import { reasonOf } from './unnoticed.mjs'

/** @typedef {import('./find-mutants.mjs').Mutant} Mutant */

/** What these tests are for lies outside the mutants' reach, or takes long and sees what others see. */
const TESTS_LEFT_OUT = [
  '**/directory-lock.test.ts',
  '**/torn-tail.test.ts',
  'packages/actors/test/**',
  'packages/cluster/test/!(replication|raft)/**',
  'packages/cluster/test/raft/simulation/**',
  'packages/cluster/test/replication/partition.test.ts',
]
/** Against what never ends, times the run without any mutant: a mutant that hangs is noticed too. */
const TIMES_SLOWER_MAX = 10

const { values } = readOptions(
  'Removes each sync and each check of the storage engine, and runs the tests that should notice.',
  {
    only: { type: 'string', default: '', help: 'parts of the names of mutants, with commas; the others are left out' },
    from: { type: 'number', default: '1', help: 'the number of the first one' },
    seeds: { type: 'number', default: '300', help: 'how many stories on the simulated disk are run against each' },
    tests: { type: 'string', default: '', help: 'parts of the names of tests, with commas; the others are left out' },
    jobs: { type: 'number', default: '2', help: 'how many mutants at once' },
    list: { type: 'boolean', help: 'names them, and runs nothing' },
  },
)
await prepare()
/** All of them, unless parts of their names are given. */
const tests = values.tests.split(',').filter(Boolean)
const mutants = findMutants()
const chosen = mutants.filter((mutant) => values.only.split(',').some((part) => nameOf(mutant).includes(part)))
if (values.list) {
  for (const mutant of chosen) process.stdout.write(`${nameOf(mutant)}\n`)
  process.exit(0)
}

/**
 * What a file of tests took without any mutant, the numbers of the mutants that would have mattered in it, and how many it was the first to notice.
 *
 * @typedef {{ ms: number, mattered: Set<number>, noticed: number }} Known
 */
/** @type {Map<string, Known>} */
const known = new Map()
const place = copyTree({
  packages: ['core', 'actors', 'ingest', 'store', 'kafka', 'cluster', 'command'],
  name: 'mutants',
})
const matteredFile = join(place, 'mattered.jsonl')
for (const [file, text] of withSwitches(mutants)) writeFileSync(join(place, builtFile(file)), text)
configureTests(place, TESTS_LEFT_OUT)

/**
 * The tests that can notice a mutant. What notices much in little time comes first, and a mutant's own tests before all.
 *
 * @param {number} number
 * @param {string} file
 */
function testsOf(number, file) {
  const own = `test/${file.replace(/\.js$/, '.test.ts')}`
  const folder = `test/${dirname(file)}/`
  /** @param {[string, Known]} test */
  const rank = ([name, { ms, noticed }]) =>
    ((1000 + ms) / (1 + noticed)) * (name === own ? 0 : name.startsWith(folder) ? 0.5 : 1)
  return [...known]
    .filter(([, { mattered }]) => mattered.has(number))
    .sort((left, right) => rank(left) - rank(right))
    .map(([name]) => name)
}

/**
 * Runs tests in the copy, up to the first that fails.
 *
 * @param {{ job: number, number: number, files: string[], timeout?: number, stdio?: import('node:child_process').StdioOptions }} what
 * @returns {Promise<'passed' | 'failed' | 'hung'>}
 */
async function run({ job, number, files, timeout, stdio = 'ignore' }) {
  rmSync(resultsOf(job), { force: true })
  const child = spawn(process.execPath, [join(root, 'node_modules/vitest/vitest.mjs'), 'run', ...files], {
    cwd: place,
    env: {
      ...process.env,
      // The same seeds for every mutant.
      WALRUS_TORTURE_SEEDS: values.seeds,
      WALRUS_TORTURE_FROM: '1',
      WALRUS_TEST_SEED: '1',
      WALRUS_EXHAUSTIVE: '5',
      WALRUS_FIRST_FAILURE: '1',
      WALRUS_MUTANT: String(number),
      WALRUS_MATTERED: number === 0 ? matteredFile : '',
      WALRUS_TESTS_ORDER: files.join(','),
      WALRUS_TEST_RESULTS: resultsOf(job),
    },
    stdio,
    // With all that it starts.
    detached: true,
  })
  const stop = () => {
    try {
      process.kill(-(child.pid ?? 0), 'SIGKILL')
    } catch {
      // It has ended.
    }
  }
  process.once('exit', stop)
  const timer = timeout === undefined ? undefined : setTimeout(stop, timeout)
  const [code, signal] = await once(child, 'exit')
  clearTimeout(timer)
  process.off('exit', stop)
  stop()
  if (signal !== null) return 'hung'
  return code === 0 ? 'passed' : 'failed'
}

/** @param {number} job */
const resultsOf = (job) => join(place, `results-${job}.json`)

/** The files of tests in the run before, by what follows their package's name. @param {number} job */
function readResults(job) {
  if (!existsSync(resultsOf(job))) return []
  const { testResults } = JSON.parse(readFileSync(resultsOf(job), 'utf8'))
  return testResults.map((/** @type {any} */ { name, startTime, endTime, status }) => ({
    name: shortName(name),
    ms: endTime - startTime,
    hasFailed: status === 'failed',
  }))
}

/** @param {string} name */
const shortName = (name) => name.slice(name.indexOf('test/'))

if ((await run({ job: 0, number: 0, files: tests, stdio: ['ignore', 2, 2] })) !== 'passed')
  refuse('The tests fail without any mutant; mend that first')
for (const { name, ms } of readResults(0)) known.set(name, { ms, mattered: new Set(), noticed: 0 })
for (const line of readFileSync(matteredFile, 'utf8').trim().split('\n')) {
  const { name, mattered } = JSON.parse(line)
  const test = known.get(shortName(name))
  for (const number of mattered) test?.mattered.add(number)
}

/** @type {(Mutant & { nth: number })[]} */
const unnoticed = []
let next = Number(values.from) - 1
const tried = Math.max(chosen.length - next, 0)

/** @param {number} job */
async function work(job) {
  while (next < chosen.length) {
    const at = ++next
    const mutant = chosen[at - 1]
    const number = mutants.indexOf(mutant) + 1
    const files = testsOf(number, mutant.file)
    const ms = files.reduce((sum, name) => sum + (known.get(name)?.ms ?? 0), 60_000)
    const outcome = files.length === 0 ? 'passed' : await run({ job, number, files, timeout: ms * TIMES_SLOWER_MAX })
    process.stdout.write(`${at}/${chosen.length} ${tell(outcome, mutant, job, files.length)}\n`)
  }
}

/** @param {'passed' | 'failed' | 'hung'} outcome @param {Mutant & { nth: number }} mutant @param {number} job @param {number} files */
function tell(outcome, mutant, job, files) {
  const name = nameOf(mutant)
  if (outcome === 'hung') return `hung      ${name}`
  if (outcome === 'passed') {
    unnoticed.push(mutant)
    return `${reasonOf(mutant) ? 'unnoticed' : 'UNNOTICED'} ${name} (it mattered in ${files} files of tests)`
  }
  const by = readResults(job).find((/** @type {any} */ { hasFailed }) => hasFailed)?.name
  const tests = by === undefined ? undefined : known.get(by)
  if (tests !== undefined) tests.noticed++
  return `noticed   ${name} (${by ?? 'a process that died'})`
}

await Promise.all(Array.from({ length: Number(values.jobs) }, (_none, job) => work(job)))
const open = unnoticed.filter((mutant) => reasonOf(mutant) === undefined)
process.stdout.write(`${tried - unnoticed.length} of ${tried} mutants are noticed\n`)
for (const mutant of unnoticed)
  process.stdout.write(`  not noticed: ${nameOf(mutant)}: ${reasonOf(mutant) ?? 'NO REASON IS KNOWN'}\n`)
process.exit(open.length === 0 ? 0 : 1)
