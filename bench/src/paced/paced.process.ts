// A process with one load of the case `paced`. A timer starts each operation, whether or not the earlier ones are done.

import { strictEqual } from 'node:assert/strict'
import { ActorSystem, Walrus } from 'walrus-log'
import { checkCount } from '../fresh-log.js'
import { JOBS_AT_ONCE } from '../queues/queue.js'
import { watchCpuTimes } from '../stages/cpu-times.js'
import { waitUntil } from '../stages/subscriber.actor.js'
import { answerSteps } from '../workers/steps.js'

/** Node's shortest timer. One operation is due in each such period. */
const TICK_MS = 1
const VALUE_BYTES = 200

interface Load {
  operate(number: number): Promise<unknown> | undefined
  /** Waits for the work that follows the last acknowledgement. */
  settle?(operations: number): Promise<void>
  /** Throws unless each operation has had its effect once. */
  check?(operations: number): Promise<void>
}

const [directory, loadName] = process.argv.slice(2)

const LOADS = {
  async timer(): Promise<Load> {
    return { operate: () => undefined }
  },
  async appends(): Promise<Load> {
    const walrus = await Walrus.open(directory)
    const topic = await walrus.topic('paced')
    const value = new Uint8Array(VALUE_BYTES).fill(1)
    return { operate: () => topic.append(value), check: (operations) => checkCount([topic], operations) }
  },
  async jobs(): Promise<Load> {
    const walrus = await Walrus.open(directory)
    const queue = await walrus.queue<string, void>('paced')
    const input = 'x'.repeat(VALUE_BYTES)
    let handled = 0
    queue.work(() => void handled++, { parallel: JOBS_AT_ONCE })
    return {
      operate: () => queue.add(input),
      settle: (operations) => waitUntil(() => handled >= operations, TICK_MS),
      check: async (operations) => strictEqual(handled, operations),
    }
  },
  async asks(): Promise<Load> {
    const system = await ActorSystem.start()
    const url = new URL('../actors/echo.actor.js', import.meta.url)
    const actor = await system.spawn<typeof import('../actors/echo.actor.js')>(url, { loop: 'blocking' })
    return { operate: async (number) => strictEqual(await actor.ask.echo(number), number) }
  },
}

export type LoadName = keyof typeof LOADS

const load = await LOADS[loadName as LoadName]()
let operations = 0

/** Resolves once the window's operations are acknowledged. Node's timers drift, so a late tick starts all operations that are due. */
function operateFor(windowMs: number): Promise<unknown> {
  const startMs = performance.now()
  const started: unknown[] = []
  return new Promise((resolve) => {
    const timer = setInterval(() => {
      const elapsedMs = Math.min(performance.now() - startMs, windowMs)
      while (started.length < Math.floor(elapsedMs / TICK_MS)) started.push(load.operate(operations++))
      if (elapsedMs < windowMs) return
      clearInterval(timer)
      resolve(Promise.all(started))
    }, TICK_MS)
  })
}

// An operation that fails ends this process with an unhandled rejection, which the parent reports.
const steps = {
  async window(windowMs: number) {
    const operationsBefore = operations
    const stop = watchCpuTimes()
    const startMs = performance.now()
    await operateFor(windowMs)
    await load.settle?.(operations)
    const ms = performance.now() - startMs
    return { ms, operations: operations - operationsBefore, times: stop() }
  },
  async check() {
    await load.check?.(operations)
  },
}

export type PacedSteps = typeof steps

answerSteps(steps)
