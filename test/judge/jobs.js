// An application's use of the job queue: it adds jobs under contended ids, cancels some, waits for their results, and works.

import { setTimeout as pause } from 'node:timers/promises'
import { CONCURRENCY, nowUs } from './history.js'

/** @typedef {import('walrus-log').JobQueue<number, number>} Jobs An input is the id of its `add`, and a result the id of its run. */

/** All clients choose among the same two ids for this long. */
const ID_US = 150_000
/** A few jobs outlast a failover. */
const LONG_JOB_MS_MAX = 8000
/** What `result` reports by rejecting. @type {Record<string, import('./history.js').JobEnd>} */
const ENDS = { JOB_CANCELLED: 'cancelled', JOB_FAILED: 'failed', UNKNOWN_JOB: 'missing' }

/** @param {number} limit */
const below = (limit) => Math.floor(Math.random() * limit)

/** @param {import('walrus-log').Walrus} walrus @returns {Promise<Jobs>} */
export const openJobs = (walrus) => walrus.queue('jobs', { concurrency: CONCURRENCY })

/** @param {Jobs} jobs @param {string} key */
export const endOf = (jobs, key) => jobs.result(key).catch((error) => ENDS[error.code] ?? Promise.reject(error))

/**
 * Starts a worker, and returns one step of a client. The step resolves to whether it has seen a job's end.
 *
 * @param {Jobs} jobs
 * @param {import('./workload.js').WorkloadOptions} options
 * @param {() => number} unique
 */
export function startJobs(jobs, { recorder, seat }, unique) {
  jobs.work(
    async (input, { id: key }) => {
      const id = unique()
      recorder.begin(id, { kind: 'run', key, input, seat })
      await pause(below(below(60) === 0 ? LONG_JOB_MS_MAX : 150))
      recorder.end(id, 'ok')
      return id
    },
    { parallel: CONCURRENCY },
  )

  /** @param {'add' | 'cancel' | 'result'} kind @param {string} key @param {(id: number) => Promise<import('./history.js').JobCall['out']>} act */
  async function call(kind, key, act) {
    const id = unique()
    recorder.begin(id, { kind, key })
    try {
      recorder.end(id, 'ok', { out: await act(id) })
      return true
    } catch (error) {
      recorder.end(id, 'unknown', { error: String(Object(error).code) })
      return false
    }
  }

  return async () => {
    const key = `job-${Math.floor(nowUs() / ID_US)}-${below(2)}`
    const afterMs = below(8) === 0 ? below(300) : undefined
    if (!(await call('add', key, async (id) => (await jobs.add(id, { id: key, afterMs })).isNew))) return false
    if (below(6) === 0) await pause(below(150)).then(() => call('cancel', key, () => jobs.cancel(key)))
    return call('result', key, () => endOf(jobs, key))
  }
}
