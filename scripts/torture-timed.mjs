// `npm run faults torture -- --minutes N`. The first round runs the files with one seed per simulation, which shows what simulations they contain.
// Each later round runs only those tests, and divides the remaining time equally among them.

import { randomInt } from 'node:crypto'
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { availableParallelism, tmpdir } from 'node:os'
import { join } from 'node:path'
import { commandFile, readJson, runNode } from './prepare.mjs'

/**
 * What vitest-hangs.mjs has last written about one simulation. If `running` is set, that seed never ended.
 *
 * @typedef {import('../packages/core/test/support/waiting.ts').SeedProgress & { file: string, title: string }} Progress
 */

/** Another round is not worth its start once less than this share of the time is left. */
const REST_SHARE = 0.2
/** Seeds start below this number, and so remain 31-bit integers. */
const FROM_MAX = 1e9

/** Vitest matches a pattern against the titles of the suites and the test, joined by spaces. @param {Progress} progress */
const patternOf = ({ title }) => `${title.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&').replaceAll(' > ', ' (> )?')}$`

/** @param {string[]} words Vitest's arguments @param {number} eachMs @param {number} endMs */
async function runRound(words, eachMs, endMs) {
  const folder = mkdtempSync(join(tmpdir(), 'walrus-torture-'))
  const env = {
    ...process.env,
    WALRUS_TORTURE_FROM: String(randomInt(1, FROM_MAX)),
    WALRUS_TORTURE_MS: String(Math.round(eachMs)),
    WALRUS_TORTURE_END_MS: String(endMs),
    WALRUS_TORTURE_PROGRESS: folder,
  }
  try {
    const status = await runNode(commandFile('vitest'), ['run', '--reporter=default', ...words], { env })
    const names = readdirSync(folder).filter((name) => name.endsWith('.json'))
    return { status, simulations: /** @type {Progress[]} */ (names.map((name) => readJson(join(folder, name)))) }
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}

/** @param {Progress[]} all @param {string[]} files */
function summary(all, files) {
  const rows = [...new Set(all.map(({ file, title }) => `${file} > ${title}`))].sort().map((name) => {
    const own = all.filter(({ file, title }) => `${file} > ${title}` === name)
    /** @param {(progress: Progress) => number} numberOf */
    const sum = (numberOf) => String(Math.round(own.reduce((sum, each) => sum + numberOf(each), 0))).padStart(8)
    const failed = sum(({ failed, running }) => failed.length + Number(running !== undefined))
    return `${sum(({ seeds }) => seeds)}${sum(({ ms }) => ms / 1000)}${failed}  ${name}`
  })
  const missing = files.filter((file) => !all.some((progress) => progress.file === file))
  const failures = all.flatMap(({ file, failed, running, seed }) =>
    [...failed, ...(running === undefined ? [] : [seed])].map(
      (seed) => `FAILED: npm run faults torture -- --only ${file} --seeds 1 --from ${seed}`,
    ),
  )
  const problems = [...missing.map((file) => `FAILED: no seed ran in ${file}`), ...new Set(failures)]
  return { lines: ['', '   seeds seconds  failed  simulation', ...rows, ...problems], isFailed: problems.length > 0 }
}

/** Resolves to the exit code. @param {string[]} files @param {number} minutes */
export async function runFor(files, minutes) {
  const totalMs = minutes * 60_000
  const endMs = Date.now() + totalMs
  const jobs = Math.min(availableParallelism(), files.length)
  const words = [...files, `--maxWorkers=${jobs}`]
  const rounds = [await runRound(words, 0, endMs)]
  const { simulations } = rounds[0]
  words.push(`--testNamePattern=${simulations.map(patternOf).join('|')}`)
  // The simulations of one file run one after another.
  const perFile = files.map((file) => simulations.filter((progress) => progress.file === file).length)
  const turns = Math.max(simulations.length / jobs, ...perFile)
  while (turns > 0 && endMs - Date.now() > totalMs * REST_SHARE) {
    // Loading the files and finishing the last seeds take time too, which must not be at the cost of the last simulations.
    rounds.push(await runRound(words, ((endMs - Date.now()) * (1 - REST_SHARE)) / turns, endMs))
  }
  const all = rounds.flatMap((round) => round.simulations)
  const { lines, isFailed } = summary(all, files)
  const hasFailedTest = rounds.some(({ status }) => status !== 0)
  if (hasFailedTest && !isFailed) lines.push('FAILED: no seed failed, but a test did; see above')
  process.stdout.write(`${lines.join('\n')}\n`)
  return isFailed || hasFailedTest ? 1 : 0
}
