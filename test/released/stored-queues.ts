// From 0.7.0 on, `services.tar.gz` and `shared.tar.gz` contain two queues.
//
// | queue     | state |
// | --------- | ----- |
// | `reports` | paused, with `concurrencyPerTenant: 1`, and the jobs in `STATES`. The waiting ones have one tenant, and `middle` is from a transaction |
// | `pings`   | the delayed job `old`, behind 30,000 expired jobs and a checkpoint; in the shared log, also the running job `hangs` |

import { expect } from 'vitest'
import type { JobState, Walrus } from 'walrus-log'
import { numbers } from '../../packages/cluster/test/support/numbers.js'

const FAR_AT = Date.UTC(2126, 0, 1)
const CENTURY_MS = 100 * 365 * 86_400_000
const STATES: Record<string, JobState> = {
  done: 'done',
  failed: 'failed',
  retrying: 'delayed',
  delayed: 'delayed',
  cancelled: 'cancelled',
  low: 'waiting',
  middle: 'waiting',
  high: 'waiting',
}

export interface StoredQueues {
  /** Whether a job was running when its process was killed. */
  isRunning: boolean
}

/** Writes both queues, without the running job. */
export async function writeQueues(walrus: Walrus): Promise<void> {
  const reports = await walrus.queue('reports', {
    concurrencyPerTenant: 1,
    keepMs: CENTURY_MS,
    keepFailedMs: CENTURY_MS,
  })
  const worker = reports.work((input) => {
    if (input === 'bad') throw new Error('no template')
    return { pages: 3 }
  })
  await reports.add('good', { id: 'done' })
  await reports.add('bad', { id: 'retrying', retryMs: [CENTURY_MS] })
  await reports.add('bad', { id: 'failed' })
  await Promise.allSettled([reports.result('done'), reports.result('failed')])
  await worker.close()
  await reports.pause()
  await reports.add('far', { id: 'delayed', at: FAR_AT })
  await reports.add('unwanted', { id: 'cancelled' })
  await reports.cancel('cancelled')
  await reports.add('low', { id: 'low', tenant: 'acme' })
  await reports.add('high', { id: 'high', tenant: 'acme', priority: 2 })
  const headers = { 'walrus-queue': { tenant: 'acme', priority: 1 } }
  await walrus.transaction((tx) => tx.append(reports.topic, 'middle', { key: 'middle', headers }))

  const pings = await walrus.queue('pings', { keepMs: 0 })
  await pings.add('old', { id: 'old', at: FAR_AT })
  pings.work(() => {}, { parallel: 100 })
  for (let from = 0; from < 30_000; from += 1000)
    await pings.addAll(numbers(0, 1000).map((input) => ({ input, id: `${from + input}` })))
  await expect.poll(() => pings.counts()).toMatchObject({ waiting: 0, running: 0 })
}

export async function expectQueues(walrus: Walrus, { isRunning }: StoredQueues): Promise<void> {
  const reports = await walrus.queue<string>('reports')
  for (const [id, state] of Object.entries(STATES)) expect(await reports.get(id), id).toMatchObject({ state })
  expect(await reports.result('done')).toEqual({ pages: 3 })
  expect((await reports.get('failed'))?.error).toMatch(/no template/)
  expect(await reports.get('retrying')).toMatchObject({ attempts: 1 })
  expect(await reports.get('delayed')).toMatchObject({ dueAt: FAR_AT })
  expect(await reports.add('again', { id: 'done' })).toMatchObject({ isNew: false })

  const started: { input: string; running: number }[] = []
  const worker = reports.work(async (input) => started.push({ input, running: (await reports.counts()).running }), {
    parallel: 3,
  })
  expect(await reports.counts()).toMatchObject({ isPaused: true, waiting: 3, running: 0 })
  await reports.resume()
  await reports.result('low')
  expect(started).toEqual(['high', 'middle', 'low'].map((input) => ({ input, running: 1 })))
  await worker.close()

  const pings = await walrus.queue<string>('pings')
  expect(await pings.get('old')).toMatchObject({ input: 'old', state: 'delayed' })
  const { waiting, running } = await pings.counts()
  expect(waiting + running).toBe(Number(isRunning))
  if (isRunning) expect(await new Promise((resolve) => pings.work(resolve))).toBe('hangs')
}
