// `npm run faults mutants`: breaks a copy of the code in one place at a time, and checks that a test finds each mutant.

import { spawnSync } from 'node:child_process'
import { commitOf } from '../bench/earlier-build.mjs'
import { readOptions, refuse } from '../options.mjs'
import { prepare, root } from '../prepare.mjs'
import { catalog, sourcesOf, staleLines } from './catalog.mjs'
import { commandOf, isInPart, keyOf, parsePart, partOfDay } from './selection.mjs'

const ALL_SUITES = 'engine,rules,museum'
/** The hardest rule needs about 400. */
const SEEDS = '1000'

const { values } = readOptions('Breaks the code in one place at a time, and checks that a test finds each mutant.', {
  suite: { type: 'string', default: ALL_SUITES, help: 'the suites to run, separated by commas' },
  only: { type: 'string', default: '', help: 'parts of the names of the mutants to run, separated by commas' },
  since: { type: 'string', help: 'run only the mutants of files that have changed since this version or commit' },
  minutes: { type: 'number', help: 'split the mutants into parts of about this time, and run the part of the day' },
  part: { type: 'string', help: 'I/N splits the mutants into N parts, and runs the Ith' },
  key: { type: 'string', help: 'run the one mutant with this key, which a failure prints' },
  jobs: { type: 'number', default: '2', help: 'how many mutants to run at once' },
  seeds: { type: 'number', default: SEEDS, help: 'how many seeds to try for a rule that names no test' },
  quick: { type: 'boolean', help: "skip the exhaustive tests for the engine's mutants that all other tests miss" },
  list: { type: 'boolean', help: 'list the mutants, and run nothing' },
  check: { type: 'boolean', help: 'list every stale rule, test title and patch, and run nothing' },
})
const options = { ...values, jobs: Math.max(Number(values.jobs), 1), seeds: Number(values.seeds) }
if (values.minutes !== undefined && values.part !== undefined) refuse('--minutes and --part cannot be combined')
if (Number(values.minutes) === 0) refuse('--minutes must be at least 1')
if (values.part !== undefined && parsePart(values.part) === undefined)
  refuse(`--part must be I/N, with I from 1 to N; got '${values.part}'`)
// The museum's patches are type-checked, against the declarations of the packages below them.
await prepare({ withTypes: !values.list && !values.check })
/** @type {Record<string, import('./suites.mjs').Suite>} */
const SUITES = await import('./suites.mjs')
const { inParallel, log, stopWorkers } = await import('./runner.mjs')
const suites = values.suite.split(',')
for (const name of suites) if (!(name in SUITES)) refuse(`Unknown suite '${name}'; one of: engine, rules, museum`)
const isChosen = (/** @type {string} */ name) => values.only.split(',').some((part) => name.includes(part))
const matching = catalog().filter(({ suite, name }) => suites.includes(suite) && isChosen(name))
if (matching.length === 0) refuse(`No mutant has '${values.only}' in its name`)

/** @param {string} since */
function ofChangedFiles(since) {
  const words = ['diff', '--name-only', '--end-of-options', commitOf(since), '--', 'packages']
  const { status, stdout } = spawnSync('git', words, { cwd: root, encoding: 'utf8' })
  if (status !== 0) refuse(`--since must be a release's version or a commit of this clone; got '${since}'`)
  const changed = new Set(stdout.split('\n'))
  const found = matching.filter((entry) => entry.stale.length > 0 || sourcesOf(entry).some((file) => changed.has(file)))
  if (found.length === 0) refuse(`No mutant is in a file that has changed since ${since}`)
  return found
}

const named = values.since === undefined ? matching : ofChangedFiles(values.since)
const chosen = named.filter((entry) => values.key === undefined || keyOf(entry) === values.key)
if (chosen.length === 0) refuse(`No mutant has the key '${values.key}'; a key changes with the mutant's name`)
const part =
  values.minutes === undefined
    ? parsePart(values.part ?? '')
    : partOfDay({ mutants: chosen.length, minutes: Number(values.minutes), jobs: options.jobs, dateMs: Date.now() })
const entries = chosen.filter((entry) => part === undefined || isInPart(entry, part))

/** The options that can change a mutant's result. */
const settings = { seeds: values.seeds === SEEDS ? undefined : values.seeds, quick: values.quick }

/** @param {import('./selection.mjs').Part} part */
function describe({ number, count }) {
  const filters = { suite: values.suite === ALL_SUITES ? undefined : values.suite, only: values.only || undefined }
  const command = commandOf({
    part: `${number}/${count}`,
    ...filters,
    since: values.since,
    key: values.key,
    ...settings,
  })
  return `Part ${number} of ${count} has ${entries.length} of ${chosen.length} mutants. Repeat it with: ${command}`
}

const failures = values.list ? [] : staleLines(entries).map((line) => `STALE ${line}`)
if (failures.length > 0 && !values.check) failures.push(`  List them with: ${commandOf({ check: true })}`)
const summary = values.list ? entries.map(({ suite, name }) => `${suite}: ${name}`) : []
// Print the part at the start too, in case the run is killed.
if (part && !values.list && !values.check) process.stdout.write(`${describe(part)}\n`)
for (const suite of values.list || values.check ? [] : suites) {
  const fresh = entries.filter((entry) => entry.suite === suite && entry.stale.length === 0)
  if (fresh.length === 0) continue
  const suiteStartMs = Date.now()
  const trial = await SUITES[suite](fresh, options)
  /** @type {Record<string, number>} */
  const counts = { found: 0, hung: 0, excused: 0, MISSED: 0, ERROR: 0 }
  await inParallel([...fresh.entries()], options.jobs, async ([index, entry], job) => {
    const startMs = Date.now()
    const verdict = await trial(entry, job).catch((error) => ({ status: 'ERROR', detail: error.message }))
    const { status = entry.excuse ? 'excused' : 'MISSED', detail = entry.excuse ?? 'nothing fails' } = verdict ?? {}
    const text = `${entry.name} (${detail.replace(/\s+/g, ' ')})`
    counts[status]++
    log(status, Date.now() - startMs, `${suite} ${index + 1}/${fresh.length} ${text}`)
    if (status !== 'MISSED' && status !== 'ERROR') return
    const replay = `  Replay it with: ${commandOf({ key: keyOf(entry), ...settings })}`
    process.stdout.write(`${replay}\n`)
    failures.push(`${status} ${suite}: ${text}`, replay)
  })
  stopWorkers()
  const totals = Object.entries(counts).map(([status, count]) => `${count} ${status.toLowerCase()}`)
  summary.push(`${suite}: ${totals.join(', ')}, in ${Math.round((Date.now() - suiteStartMs) / 1000)} s`)
}
if (part) summary.push(describe(part))
for (const line of [...failures, ...summary]) process.stdout.write(`${line}\n`)
if (failures.length > 0) process.exitCode = 1
