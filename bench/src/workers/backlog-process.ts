// A process of a shared log that fills a queue, or waits to take it over.

import { Walrus } from '@walrus-log/actors'
import { answerSteps } from './steps.js'

const TENANTS = 1000
const BULK_JOBS = 5000
const INPUT = 'x'.repeat(500)

const walrus = await Walrus.open(process.argv[2], { shared: true })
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
