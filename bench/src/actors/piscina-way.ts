import { fileURLToPath } from 'node:url'
import { Piscina } from 'piscina'
import type { Way } from './way.js'
import { WORKLOADS } from './workloads.js'

export const POOL_TASK = fileURLToPath(new URL('./pool-task.js', import.meta.url))

/** Runs each operation as a piscina task. One thread submits the tasks, and the others form the pool. */
export const piscinaWay: Way = async (name) => {
  const { threads, placement, tasksAtOnce = 1, valueFor } = WORKLOADS[name]
  const poolThreads = placement === 'pinned' ? threads - 1 : threads
  const pool = new Piscina({ filename: POOL_TASK, minThreads: poolThreads, maxThreads: poolThreads })
  await pool.run(0)
  return {
    async run(count) {
      let number = 0
      const chain = async (): Promise<void> => {
        while (number < count) await pool.run(valueFor(number++))
      }
      await Promise.all(Array.from({ length: Math.min(tasksAtOnce, count) }, chain))
    },
    close: () => pool.destroy(),
  }
}
