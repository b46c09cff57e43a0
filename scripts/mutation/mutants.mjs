// `npm run mutants`: breaks a copy of the code in one place at a time, and checks that a test finds each mutant.

import { readOptions, refuse } from '../options.mjs'
import { prepare } from '../prepare.mjs'
import { catalog, staleLines } from './catalog.mjs'

const { values } = readOptions('Breaks the code in one place at a time, and checks that a test finds each mutant.', {
  suite: { type: 'string', default: 'engine,rules,museum', help: 'the suites to run, separated by commas' },
  only: { type: 'string', default: '', help: 'parts of the names of the mutants to run, separated by commas' },
  jobs: { type: 'number', default: '2', help: 'how many mutants to run at once' },
  seeds: { type: 'number', default: '5000', help: 'how many seeds to try for a rule that names no test' },
  quick: { type: 'boolean', help: "skip the exhaustive tests for the engine's mutants that all other tests miss" },
  list: { type: 'boolean', help: 'list the mutants, and run nothing' },
  check: { type: 'boolean', help: 'list every stale rule, test title and patch, and run nothing' },
})
const options = { ...values, jobs: Math.max(Number(values.jobs), 1), seeds: Number(values.seeds) }
await prepare()
/** @type {Record<string, import('./suites.mjs').Suite>} */
const SUITES = await import('./suites.mjs')
const { inParallel, log, stopWorkers } = await import('./runner.mjs')
const suites = values.suite.split(',')
for (const name of suites) if (!(name in SUITES)) refuse(`Unknown suite '${name}'; one of: engine, rules, museum`)
const isChosen = (/** @type {string} */ name) => values.only.split(',').some((part) => name.includes(part))
const entries = catalog().filter(({ suite, name }) => suites.includes(suite) && isChosen(name))
if (entries.length === 0) refuse(`No mutant has '${values.only}' in its name`)

const failures = values.list ? [] : staleLines(entries).map((line) => `STALE ${line}`)
const summary = values.list ? entries.map(({ suite, name }) => `${suite}: ${name}`) : []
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
    if (status === 'MISSED' || status === 'ERROR') failures.push(`${status} ${suite}: ${text}`)
  })
  stopWorkers()
  const totals = Object.entries(counts).map(([status, count]) => `${count} ${status.toLowerCase()}`)
  summary.push(`${suite}: ${totals.join(', ')}, in ${Math.round((Date.now() - suiteStartMs) / 1000)} s`)
}
for (const line of [...failures, ...summary]) process.stdout.write(`${line}\n`)
if (failures.length > 0) process.exitCode = 1
