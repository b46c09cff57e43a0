// A process with one worker of the case `job-threads`, which runs jobs as its parent asks.

import { setTimeout as sleep } from 'node:timers/promises'
import { THREAD_ENGINES, type ThreadEngineName } from '../queues/thread-engines.js'
import { compute } from './compute.js'
import { watchStalls } from './stalls.js'
import { answerSteps } from './steps.js'

/** A stall can be missed by up to one tick. */
const TICK_MS = 1
/** The adds' work in the background ends before the clock starts. */
const SETTLE_MS = 50

const [engine, place] = process.argv.slice(2)
const queue = await THREAD_ENGINES[engine as ThreadEngineName](JSON.parse(place))

const steps = {
  /** Returns the time per job, and this thread's longest stall if the jobs compute. The ticks would slow empty jobs down. */
  async runJobs(jobs: number, stepsPerJob: number) {
    const drain = await queue.fill(jobs, { steps: stepsPerJob })
    await sleep(SETTLE_MS)
    const stopWatching = stepsPerJob > 0 ? watchStalls(TICK_MS) : () => 0
    const startMs = performance.now()
    const result = await drain()
    const measured = { ms: (performance.now() - startMs) / jobs, stallMs: stopWatching() }
    if (result !== compute(stepsPerJob)) throw new Error(`${engine}: a job's result is wrong`)
    return measured
  },
  /** Returns the time per call, of as many saves as appends. */
  async runSaves(saves: number) {
    const drain = await queue.fill(1, { saves })
    return { saveMs: await drain(), appendMs: await queue.timeAppends!(saves) }
  },
  close: () => queue.close(),
}

export type JobThreadsSteps = typeof steps

answerSteps(steps)
