import { setTimeout as sleep } from 'node:timers/promises'
import { reports, walrus } from './jobs.js'

reports.work(
  async ({ pages }, { id, signal, progress }) => {
    console.log(`started ${id}`)
    for (let page = 1; page <= pages; page++) {
      await sleep(5, undefined, { signal })
      progress(page / pages)
    }
    return `report of ${pages} pages`
  },
  { parallel: 4, retryMs: [1000, 10_000], timeoutMs: 60_000 },
)

process.once('SIGTERM', () => walrus.close({ drainMs: 25_000 }))
