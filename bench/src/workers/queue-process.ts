// A process that adds jobs to a queue and handles them, as its parent asks.

import { ENGINES, type EngineName } from '../queues/engines.js'
import { answerSteps } from './steps.js'

const TEXT = 'x'.repeat(170)
const TENANTS = 1000

const [engine, place] = process.argv.slice(2)
const queue = await ENGINES[engine as EngineName](JSON.parse(place))
let handled = 0
queue.work(() => handled++)

const steps = {
  /** Each caller awaits one job after the other. Returns how many they have added. */
  async add(callers: number, ms: number) {
    const endMs = performance.now() + ms
    let added = 0
    const call = async (): Promise<void> => {
      while (performance.now() < endMs) await queue.add({ tenant: `tenant ${added++ % TENANTS}`, text: TEXT })
    }
    await Promise.all(Array.from({ length: callers }, call))
    return added
  },
  handled: async () => handled,
}

export type QueueSteps = typeof steps

answerSteps(steps)
