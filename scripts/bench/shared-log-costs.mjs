// Counts what one job costs all processes of a shared log, and prints it as JSON: `node shared-log-costs.mjs BUILD WORKLOAD`.
//
// This process appends a job and handles it. In `shared-job` a child process owns the log, and in `owner-job` this one does.
// `queue-job` is like `shared-job`, with a queue's job that has an id and a result.
// Each job starts when the log is quiet, so it wakes every thread on its way, and shares no message, sync or commit with another job.

import { fork } from 'node:child_process'
import { once } from 'node:events'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { QUANTITIES, readCounts } from './thread-counters.mjs'

const PARTITIONS = 4
/** These jobs open the partitions and start the threads. */
const WARM_UP_JOBS = 2 * PARTITIONS
const JOBS = 20
/** Longer than a consumer may put off its commit. */
const QUIET_MS = 15
/** Heartbeats and other periodic work add to some jobs, and to more of them on a slow machine. So a low quantile of the jobs counts. */
const QUANTILE = 0.25

const [build, name, ownersDirectory] = process.argv.slice(2)
process.env['NODE_OPTIONS'] = `--import=${new URL('./thread-counters.mjs', import.meta.url)}`
process.env['WALRUS_PRELOAD_THREADS'] = '1'

/** @type {typeof import('../../dist/index.js')} */
const { Walrus } = await import(pathToFileURL(join(build, 'dist/index.js')).href)
/** The default number of writers depends on the machine. @param {string} directory */
const open = (directory) => Walrus.open(directory, { shared: true, writerThreadsMax: 1 })

/** Owns the log, and answers each message with this process's counts. @param {string} directory */
async function own(directory) {
  const walrus = await open(directory)
  process.on('message', () => process.send?.(readCounts()))
  process.on('disconnect', () => walrus.close())
  process.send?.('open')
}

/** @param {string} directory */
async function startOwner(directory) {
  const child = fork(new URL(import.meta.url), [build, name, directory])
  const exited = once(child, 'exit')
  const answer = async () => {
    const message = await Promise.race([once(child, 'message'), exited.then(() => undefined)])
    if (message === undefined) throw new Error('the owner has exited')
    return message[0]
  }
  await answer()
  return {
    /** @returns {Promise<number[]>} */
    readCounts() {
      child.send('counts')
      return answer()
    },
    stop() {
      child.disconnect()
      return exited
    },
  }
}

/** @typedef {Awaited<ReturnType<typeof open>>} Log */

/** @param {Log} walrus @param {() => void} handle */
async function consume(walrus, handle) {
  const topic = await walrus.topic('jobs', { codec: 'json', partitions: PARTITIONS })
  const consumer = topic.consumer('workers')
  const ended = consumer.each(handle, { parallel: 100 })
  return {
    add: (/** @type {number} */ job) => topic.append({ job }),
    stop: () => Promise.all([consumer.close(), ended]),
  }
}

/** @param {Log} walrus @param {() => void} handle */
async function work(walrus, handle) {
  const queue = await walrus.queue('jobs')
  const worker = queue.work(
    ({ job }) => {
      handle()
      return job
    },
    { parallel: 100 },
  )
  return { add: (/** @type {number} */ job) => queue.add({ job }, { id: `${job}` }), stop: () => worker.close() }
}

async function measure() {
  const directory = fs.mkdtempSync(join(tmpdir(), 'walrus-costs-'))
  process.on('exit', () => fs.rmSync(directory, { recursive: true, force: true }))
  const owner = name === 'owner-job' ? undefined : await startOwner(directory)
  const walrus = await open(directory)
  let onHandled = () => {}
  const jobs = await (name === 'queue-job' ? work : consume)(walrus, () => onHandled())

  /** Returns the counts of both processes, once they have stopped rising. */
  async function countsWhenQuiet() {
    for (let last = ''; ; await sleep(QUIET_MS)) {
      const owners = await owner?.readCounts()
      const counts = readCounts().map((count, at) => count + (owners?.[at] ?? 0))
      if (counts.join() === last) return counts
      last = counts.join()
    }
  }

  const totals = []
  for (let job = 0; job < WARM_UP_JOBS + JOBS; job++) {
    const handled = new Promise((resolve) => (onHandled = () => resolve(undefined)))
    await Promise.all([jobs.add(job), handled])
    totals.push(await countsWhenQuiet())
  }
  await jobs.stop()
  await walrus.close()
  await owner?.stop()
  return totals.slice(WARM_UP_JOBS - 1)
}

if (ownersDirectory === undefined) {
  const totals = await measure()
  const costs = QUANTITIES.map((quantity, at) => {
    const ofJobs = totals.slice(1).map((total, job) => total[at] - totals[job][at])
    return [quantity, ofJobs.sort((left, right) => left - right)[JOBS * QUANTILE]]
  })
  process.stdout.write(JSON.stringify(Object.fromEntries(costs)))
} else await own(ownersDirectory)
