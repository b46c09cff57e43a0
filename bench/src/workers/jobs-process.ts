// A process that adds jobs to a queue and handles them with an empty function. Each step has its own worker, and verifies its jobs.

import { setTimeout as sleep } from 'node:timers/promises'
import { JOB_ENGINES, type JobEngineName } from '../queues/job-engines.js'
import type { Job } from '../queues/queue.js'
import { Tally } from '../queues/tally.js'
import { answerSteps } from './steps.js'

const TEXT = 'x'.repeat(160)
const TENANTS = 1000
const CALLERS = 100
const BULK_CALLERS = 2
const BULK_JOBS = 1000
/** 50 jobs a second, which is a low rate for pg-boss too. */
const STEADY_INTERVAL_MS = 20
/** Time for a new worker to connect and become idle. */
const SETTLE_MS = 100
const POLL_MS = 5
/** This only guards against a hang. */
const DRAIN_MS_MAX = 60_000

const [engine, place, options] = process.argv.slice(2)
const queue = await JOB_ENGINES[engine as JobEngineName](JSON.parse(place), JSON.parse(options))
let tally = new Tally()
const latenciesMs: number[] = []

function nextJob(): Job {
  const id = tally.add()
  return { id, tenant: `tenant ${id % TENANTS}`, text: TEXT }
}

const addOne = () => queue.add(nextJob())
const addBulk = () => queue.addBulk(Array.from({ length: BULK_JOBS }, nextJob))
const work = () => queue.work(({ id }) => tally.start(id))

/** Each caller awaits one `add` after the other. */
async function addFor(ms: number, callers: number, add: () => Promise<unknown>): Promise<void> {
  const endMs = performance.now() + ms
  const call = async (): Promise<void> => {
    while (performance.now() < endMs) await add()
  }
  await Promise.all(Array.from({ length: callers }, call))
}

/** Waits for the remaining jobs, stops the worker, and verifies the run. Returns the jobs a second from `startMs` to the last job's start. */
async function finish(startMs: number, stop: () => Promise<unknown>): Promise<number> {
  while (!tally.isDone && performance.now() - startMs < DRAIN_MS_MAX) await sleep(POLL_MS)
  await stop()
  const unfinished = await queue.unfinished()
  tally.check()
  if (unfinished !== 0) throw new Error(`${engine} has not stored the completion of ${unfinished} jobs`)
  await queue.clear?.()
  const rate = (tally.added * 1000) / (tally.lastStartMs - startMs)
  tally = new Tally()
  return rate
}

async function endToEnd(ms: number, callers: number, add: () => Promise<unknown>): Promise<number> {
  const stop = await work()
  await sleep(SETTLE_MS)
  const startMs = performance.now()
  await addFor(ms, callers, add)
  return finish(startMs, stop)
}

const steps = {
  single: (ms: number) => endToEnd(ms, CALLERS, addOne),
  bulk: (ms: number) => endToEnd(ms, BULK_CALLERS, addBulk),
  /** The backlog is what the queue accepts in `ms`. */
  async backlog(ms: number) {
    await addFor(ms, BULK_CALLERS, addBulk)
    await queue.analyze?.()
    return finish(performance.now(), await work())
  },
  /** Adds jobs on a schedule, without waiting for earlier ones. */
  async steady(ms: number) {
    const addedMs: number[] = []
    const adds: Promise<unknown>[] = []
    const stop = await queue.work(({ id }) => {
      latenciesMs.push(performance.now() - addedMs[id])
      tally.start(id)
    })
    await sleep(SETTLE_MS)
    const startMs = performance.now()
    for (let dueMs = startMs; dueMs < startMs + ms; dueMs += STEADY_INTERVAL_MS) {
      await sleep(Math.max(dueMs - performance.now(), 0))
      addedMs.push(performance.now())
      adds.push(addOne())
    }
    await Promise.all(adds)
    return finish(startMs, stop)
  },
  /** The time from the call of `add` to the job's start, at this quantile of all `steady` steps. */
  latencyMs: async (share: number) =>
    latenciesMs.sort((left, right) => left - right)[Math.ceil(latenciesMs.length * share) - 1],
}

export type JobSteps = typeof steps

answerSteps(steps)
