// What the suites share: copies of the tree, the processes that run tests in them (worker.mjs), and what counts as found.

import { fork } from 'node:child_process'
import { cpSync, mkdtempSync, readdirSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { root } from '../prepare.mjs'

/**
 * `titles`: parts of the titles of the tests to run, where '' matches all. `error`: a failure outside any test.
 *
 * @typedef {{ file: string, titles: string[], env: Record<string, string>, bail?: number }} TestRun
 * @typedef {{ story: string, seed: number, mutant: number }} SeedRun
 * @typedef {{ tests: { title: string, ms: number, error?: string }[], error?: string, reached?: number[], isHung?: boolean }} Result
 * @typedef {Result & { ms: number }} Timed
 * @typedef {(isMutated: boolean, limitMs?: number) => Promise<Timed>} Attempt
 * @typedef {{ status: 'found' | 'hung', detail: string }} Verdict
 */

/** The time limit of a run that has no earlier time to go by. */
const RUN_MS_MAX = 20 * 60_000
/** A mutant hangs if its test takes this many times as long as without it, plus the margin. */
const SLOWDOWN_MAX = 3
const MARGIN_MS = 6000

const scratch = mkdtempSync(join(tmpdir(), 'mutants-'))
/** @type {Map<string, import('node:child_process').ChildProcess>} */
const workers = new Map()
process.on('exit', () => {
  stopWorkers()
  rmSync(scratch, { recursive: true, force: true, maxRetries: 5 })
})
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => process.exit(130))

/** @type {(status: string, ms: number, text: string) => void} */
export const log = (status, ms, text) =>
  void process.stdout.write(`${status.padEnd(8)} ${(ms / 1000).toFixed(1).padStart(6)} s  ${text}\n`)

/** @type {<T>(items: T[], jobs: number, work: (item: T, job: number) => Promise<void>) => Promise<unknown>} */
export function inParallel(items, jobs, work) {
  const queue = items.values()
  const drain = async (/** @type {number} */ job) => {
    for (const item of queue) await work(item, job)
  }
  return Promise.all(Array.from({ length: jobs }, (_, job) => drain(job)))
}

/** Copies the built tree. The links between packages are relative, so they stay inside the copy. @param {string} name */
export function copyTree(name) {
  const tree = join(scratch, name)
  const filter = (/** @type {string} */ file) => !file.endsWith('.map')
  const options = { recursive: true, verbatimSymlinks: true, preserveTimestamps: true, filter }
  for (const part of readdirSync(root))
    if (!/^(\.|node_modules$|dist$|toolchains$)/.test(part)) cpSync(join(root, part), join(tree, part), options)
  symlinkSync(join(root, 'node_modules'), join(tree, 'node_modules'))
  return tree
}

/** Kills workers with all that they have started. */
export function stopWorkers(keys = [...workers.keys()]) {
  for (const key of keys) {
    try {
      process.kill(-Number(workers.get(key)?.pid), 'SIGKILL')
    } catch {
      // It has exited already.
    }
    workers.delete(key)
  }
}

/**
 * Runs tests or a seed in a job's worker. Throws if they never start, so that a broken runner finds no mutant.
 * @param {string} tree @param {number} job @param {TestRun | SeedRun} request @returns {Promise<Timed>}
 */
export function run(tree, job, request, limitMs = RUN_MS_MAX) {
  const kind = 'story' in request ? 'seeds' : 'tests'
  const key = `${tree} ${job} ${kind}`
  const options = { cwd: tree, env: { ...process.env, TMPDIR: scratch }, execArgv: [], detached: true, silent: true }
  const running = workers.get(key)
  const worker = running?.connected ? running : fork(new URL('worker.mjs', import.meta.url), [kind], options)
  workers.set(key, worker)
  // Node holds the message until the worker listens. If the worker is gone, its exit is reported below.
  worker.send(request, () => {})
  return new Promise((resolve, reject) => {
    let [startMs, output] = [0, '']
    let timer = setTimeout(abort, RUN_MS_MAX, true)
    /** @param {Result} result */
    function finish(result) {
      clearTimeout(timer)
      worker.removeAllListeners('message').removeAllListeners('exit').stderr?.removeAllListeners('data')
      if (startMs > 0) resolve({ ...result, ms: performance.now() - startMs })
      else reject(new Error(`the runner did not start: ${result.error} ${output}`))
    }
    /** @param {boolean} isHung */
    function abort(isHung) {
      stopWorkers([key])
      finish({ tests: [], isHung, error: isHung ? `no end after ${Math.round(limitMs / 1000)} s` : 'the process died' })
    }
    worker.stdout?.resume()
    worker.stderr?.on('data', (text) => (output = `${output}${text}`.slice(-1000)))
    worker.on('exit', () => abort(false))
    worker.on('message', (message) => {
      if (message !== 'started') return finish(/** @type {Result} */ (message))
      startMs = performance.now()
      clearTimeout(timer)
      timer = setTimeout(abort, limitMs, true)
    })
  })
}

/** The first failure of a run, among the tests with `part` in their titles. @param {Result} result */
export function failureOf({ tests, error }, part = '') {
  const failed = tests.find((test) => test.error !== undefined && test.title.includes(part))
  return (failed ? `"${failed.title}"` : error)?.split('\n')[0].slice(0, 200)
}

/** How long the tests with `part` in their titles take alone. Throws unless there are some and they passed. @param {Timed} baseline @param {string} part */
export function passingMs(baseline, part) {
  const failure = failureOf(baseline, part)
  if (failure !== undefined) throw new Error(`fails without the mutant: ${failure}`)
  const others = baseline.tests.filter(({ title }) => !title.includes(part))
  if (others.length === baseline.tests.length) throw new Error(`no test that ran has "${part}" in its title`)
  return Math.max(baseline.ms - others.reduce((sum, { ms }) => sum + ms, 0), 0)
}

/**
 * Runs a test with a mutant. A failure that is not a failed test, such as a hang or a crash, may be the machine's doing. It
 * counts only if the same run passes without the mutant right afterwards, well within the time limit.
 *
 * @param {string} where @param {number} usualMs the time without the mutant @param {Attempt} attempt
 * @returns {Promise<Verdict | undefined>} nothing if the test passes
 */
export async function judge(where, usualMs, attempt) {
  const limitMs = MARGIN_MS + SLOWDOWN_MAX * usualMs
  const result = await attempt(true, limitMs)
  const failure = failureOf(result)
  if (failure === undefined) return undefined
  if (result.tests.every(({ error }) => error === undefined)) {
    const control = await attempt(false)
    if (failureOf(control) !== undefined) throw new Error(`${where} fails without the mutant: ${failureOf(control)}`)
    if (result.isHung && SLOWDOWN_MAX * control.ms > limitMs) return judge(where, control.ms, attempt)
  }
  return { status: result.isHung ? 'hung' : 'found', detail: `${where}: ${failure}` }
}
