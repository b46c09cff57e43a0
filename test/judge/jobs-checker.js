// Checks the history of a job queue against the final state of its jobs. It imports nothing of the product.

import { CONCURRENCY } from './history.js'

/** @typedef {import('./history.js').JobHistory} JobHistory */
/** @typedef {import('./history.js').JobRun} JobRun */
/** @typedef {'lost-job' | 'new-twice' | 'wrong-input' | 'unexplained-end' | 'changed-result' | 'repeated-run' | 'concurrency'} JobAnomaly */

/** A worker that returns from a fault may still start jobs that it was granted before, and has lost since. */
const AFTERMATH_US = 2_000_000
/** So many crashes fail a job. */
const CRASHES_MAX = 3

/** Returns a description of each occurrence, by anomaly. @param {JobHistory} history */
export function checkJobs({ jobCalls, runs, finalJobs, disturbances }) {
  /** @type {Partial<Record<JobAnomaly, string[]>>} */
  const found = {}
  /** @param {JobAnomaly} anomaly @param {string} text */
  const report = (anomaly, text) => {
    found[anomaly] ??= []
    found[anomaly].push(text)
  }
  /** Until its worker is next killed, frozen or cut off, a run must keep its job. @param {JobRun} run */
  const safeUntilUs = ({ seat, callUs }) =>
    disturbances.find((each) => each.seat === seat && each.endUs + AFTERMATH_US > callUs)?.beginUs ?? Infinity

  /** @type {Map<string, (JobRun | import('./history.js').JobCall)[]>} */
  const byJob = new Map()
  for (const call of [...jobCalls, ...runs]) byJob.get(call.key)?.push(call) ?? byJob.set(call.key, [call])
  for (const [key, calls] of byJob) {
    const { input, end = 'missing' } = finalJobs[key] ?? {}
    const [adds, cancels, results] = ['add', 'cancel', 'result'].map((kind) =>
      calls.flatMap((call) => (call.kind !== 'run' && call.kind === kind ? call : [])),
    )
    const own = calls.filter((call) => call.kind === 'run')
    if (end === 'missing' || results.some(({ out }) => out === 'missing')) {
      if (own.length > 0 || adds.some(({ outcome }) => outcome === 'ok')) report('lost-job', `${key} was missing`)
      continue
    }

    const winners = adds.filter(({ out }) => out === true).map(({ id }) => id)
    if (winners.length > 1) report('new-twice', `${key} was new for the calls ${winners}`)
    const inputs = [...winners, ...own.map((run) => run.input)]
    if (inputs.some((each) => each !== input) || !adds.some(({ id, out }) => id === input && out !== false))
      report('wrong-input', `${key} has the input ${input}; its new add and its runs have ${inputs}`)

    const isExplained =
      own.some(({ id, outcome }) => id === end && outcome === 'ok') ||
      (end === 'cancelled' && cancels.some(({ out }) => out !== false)) ||
      (end === 'failed' && own.length >= CRASHES_MAX)
    if (!isExplained) report('unexplained-end', `${key} has ended as ${end}`)
    for (const { id, kind, outcome, out } of [...results, ...cancels])
      if (outcome === 'ok' && out !== (kind === 'cancel' ? end === 'cancelled' : end))
        report('changed-result', `${key} has ended as ${end}, but the ${kind} ${id} returned ${out}`)

    const lastUs = Math.max(...own.map(({ callUs }) => callUs))
    const unexcused = own.filter((run) => run.id === end || safeUntilUs(run) > lastUs).map(({ id }) => id)
    if (unexcused.length > 1) report('repeated-run', `${key} has the runs ${unexcused}`)
  }

  /** When the runs in progress stop counting. @type {number[]} */
  let endsUs = []
  for (const run of runs.toSorted((left, right) => left.callUs - right.callUs)) {
    endsUs = [...endsUs, Math.min(run.endUs ?? Infinity, safeUntilUs(run))].filter((endUs) => endUs > run.callUs)
    if (endsUs.length > CONCURRENCY) report('concurrency', `${endsUs.length} jobs ran when run ${run.id} began`)
  }
  return found
}
