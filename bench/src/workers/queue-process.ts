// A process that adds jobs to a queue and handles them, as its parent asks.

import { setTimeout as sleep } from 'node:timers/promises'
import { ENGINES, type EngineName } from '../queues/engines.js'
import { watchStalls } from './stalls.js'
import { answerSteps } from './steps.js'

const TEXT = 'x'.repeat(160)
const TENANTS = 1000
/** Shorter ticks would add noticeably to the context switches. */
const TICK_MS = 10

const [engine, place, index, processes] = process.argv.slice(2)
const queue = await ENGINES[engine as EngineName](JSON.parse(place), Number(processes))
const handledIds: number[] = []
let serial = 0
let stopWatching: () => number
queue.work(({ id }) => void handledIds.push(id))

function addOne(): Promise<unknown> {
  const id = serial++ * Number(processes) + Number(index)
  return queue.add({ id, tenant: `tenant ${serial % TENANTS}`, text: TEXT })
}

export interface Cost {
  ms: number
  /** Of all threads. */
  cpuMs: number
}

/** Since the process started. */
function costSoFar(): Cost {
  const { user, system } = process.cpuUsage()
  return { ms: performance.now(), cpuMs: (user + system) / 1000 }
}

const steps = {
  /** Begins a run. Each caller awaits one job after the other. Returns how many they have added. */
  async add(callers: number, ms: number) {
    stopWatching = watchStalls(TICK_MS)
    const endMs = performance.now() + ms
    const first = serial
    const call = async (): Promise<void> => {
      while (performance.now() < endMs) await addOne()
    }
    await Promise.all(Array.from({ length: callers }, call))
    return serial - first
  },
  costSoFar: async () => costSoFar(),
  /** For a process that is alone on its queue: one caller adds the jobs, and the cost counts until all are handled. */
  async costOfJobs(jobs: number): Promise<Cost> {
    const before = costSoFar()
    for (let job = 0; job < jobs; job++) await addOne()
    while (handledIds.length < jobs) await sleep(1)
    const after = costSoFar()
    if (new Set(handledIds).size !== handledIds.splice(0).length) throw new Error(`${engine}: a job ran twice`)
    return { ms: after.ms - before.ms, cpuMs: after.cpuMs - before.cpuMs }
  },
  isSettled: async () => queue.isSettled?.() ?? true,
  handled: async () => handledIds.length,
  /** Ends the run's watch over the event loop. */
  stallMs: async () => stopWatching(),
  takeHandledIds: async () => handledIds.splice(0),
}

export type QueueSteps = typeof steps

answerSteps(steps)
