// A process that fills a queue, or waits to take it over. A plain log's queue is in this thread's heap, which can be measured.

import { setTimeout as sleep } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { Walrus } from 'walrus-log'
import { answerSteps } from './steps.js'

const TENANTS = 1000
const BULK_JOBS = 5000
const INPUT = 'x'.repeat(500)

/** Buffers are freed in the background. */
const SWEEP_MS = 100

const [directory, mode] = process.argv.slice(2)
const walrus = await Walrus.open(directory, { shared: mode === 'shared' })
const queue = await walrus.queue<string>('jobs')

const steps = {
  async add(jobs: number) {
    for (let added = 0; added < jobs; added += BULK_JOBS) {
      const length = Math.min(BULK_JOBS, jobs - added)
      await queue.addAll(
        Array.from({ length }, (_, at) => ({ input: INPUT, tenant: `tenant ${(added + at) % TENANTS}` })),
      )
    }
    return (await queue.counts()).waiting
  },
  residentBytes: async () => process.memoryUsage.rss(),
  /** The heap and buffers that survive a collection. */
  async retainedBytes() {
    setFlagsFromString('--expose-gc')
    const collect = runInNewContext('gc')
    collect()
    await sleep(SWEEP_MS)
    collect()
    const { heapUsed, arrayBuffers } = process.memoryUsage()
    return heapUsed + arrayBuffers
  },
  /** Resolves when the first job has started. */
  work: () =>
    new Promise<void>((resolve) => {
      const worker = queue.work(() => {
        resolve()
        void worker.close()
      })
    }),
}

export type BacklogSteps = typeof steps

answerSteps(steps)
