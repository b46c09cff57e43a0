// The load of a job queue. Its small jobs are kept. Large ones are added and cleared, so that it copies the others forward and trims.

import assert from 'node:assert'
import { setTimeout as sleep } from 'node:timers/promises'
import { below, oneIn } from '../random.js'
import { times } from '../records.js'

/** @typedef {import('walrus-log').JobQueue<import('../promises.js').Value, string>} Queue A result names its run. */

const NEVER_MS = 1e9
/** The first segment goes after about 25 MB of garbage. */
const BALLAST = 'x'.repeat(256 * 1024)

/** Requires every acknowledged job, every result that was seen, and no cleared job. @param {import('../promises.js').Promises} promises @param {Queue} queue */
export async function auditJobs(promises, queue) {
  for (const [id, state] of promises.marked('added', 0)) {
    const job = await queue.get(String(id))
    assert(job?.input.id === id, `job ${id} was acknowledged, but is gone`)
    assert(state === null || job.state === state, `job ${id} is ${job.state} instead of ${state}`)
    for (const [result] of promises.marked('result', job.id))
      assert(job.result === result, `job ${id} is ${job.state} with ${job.result}, but its result was ${result}`)
    const isRun = promises.marked('run', job.id).some(([run]) => run === job.result)
    assert(job.state !== 'done' || isRun, `job ${id} has the result ${job.result}, which no run has returned`)
  }
  for (const [id] of promises.marked('cleared', 0))
    assert((await queue.get(String(id))) === undefined, `job ${id} was cleared, but is back`)
}

/** @type {import('./load.js').Load} */
export async function queue({ walrus, promises, forever }) {
  /** @type {Queue} */
  const queue = await walrus.queue('queue')
  const work = () =>
    queue.work(
      async (_, { id, attempt }) => {
        await sleep(below(10))
        if (attempt === 1 && oneIn(8)) throw new Error('try again')
        const run = promises.nextValue('r').id
        promises.mark('run', id, run)
        return run
      },
      { parallel: 2, retryMs: [1] },
    )

  async function add(isDelayed = false) {
    const input = promises.nextValue('q')
    await queue.add(input, { id: input.id, afterMs: isDelayed ? NEVER_MS : undefined })
    promises.mark('added', 0, input.id, isDelayed ? 'delayed' : null)
    return input.id
  }

  /** A suspect would be delayed for ten times as long as the log was closed. @param {string} id */
  async function resultOf(id) {
    const timer = setInterval(() => queue.retry(id, { delayed: true }).catch(() => {}), 200)
    return queue.result(id).finally(() => clearInterval(timer))
  }

  async function step() {
    const [id] = await times(1 + below(2), () => add())
    promises.mark('result', id, await queue.result(id))
    const { id: large } = await queue.add({ id: '', pad: BALLAST }, { afterMs: NEVER_MS })
    await queue.cancel(large)
    await queue.clear('cancelled')
    promises.mark('cleared', 0, large)
  }

  return {
    async run() {
      await add(true)
      await Promise.all([work().closed, times(2, () => forever(step))])
    },
    async check() {
      await auditJobs(promises, queue)
      const worker = work()
      for (const [id, state] of promises.marked('added', 0)) {
        // A job fails if it was running at five kills or power failures in a row.
        if (state === null) await resultOf(String(id)).catch((error) => assert.match(error.message, /HANDLER_CRASHED/))
      }
      await worker.close()
      await auditJobs(promises, queue)
    },
  }
}
