// From 0.7.0 on, `services.tar.gz` and `shared.tar.gz` contain queues.
//
// | queue     | state |
// | --------- | ----- |
// | `reports` | paused, with `concurrencyPerTenant: 1`, and the jobs in `STATES`. The waiting ones have one tenant, and `middle` is from a transaction |
// | `pings`   | the delayed job `old`, behind 30,000 expired jobs and a checkpoint; in the shared log, also the running job `hangs` |
// | `imports` | from 0.8.0 on: a failed job with a saved state, a replaced and a removed job, and a schedule with `overlap: 'skip'` |
// | `feeds`   | from 0.9.0 on: two waiting jobs, of which the first is a replacement that has kept its place |

import { expect } from 'vitest'
import type { JobState, Walrus } from 'walrus-log'
import { FAR_AT } from '../release-data/common.js'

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
  /** Whether there is a queue `imports`. */
  hasRevisions?: boolean
  /** Whether the queues have counted their attempts, and there is a queue `feeds`. */
  hasCountsAndPlaces?: boolean
}

async function expectRevisedJobs(walrus: Walrus): Promise<void> {
  const imports = await walrus.queue<string>('imports')
  expect(await imports.get('replaced')).toMatchObject({ input: 'second', state: 'delayed', dueAt: FAR_AT + 1 })
  expect(await imports.get('removed')).toBeUndefined()
  expect(await imports.schedules()).toMatchObject([{ id: 'rare', input: 'yearly', overlap: 'skip' }])
  expect(await imports.get('saved')).toMatchObject({ state: 'failed' })
  await imports.retry('saved')
  const worker = imports.work((_input, { saved }) => saved)
  expect(await imports.result('saved')).toEqual({ page: 7 })
  await worker.close()
}

async function expectCountsAndPlaces(walrus: Walrus): Promise<void> {
  const reports = await walrus.queue('reports')
  // The last release runs this check too, and 0.9.0 has the internal call on the queue itself.
  const { attempts } = (await (reports.admin ?? reports).status()).stats
  expect(attempts?.outcomes).toMatchObject({ done: 1, retried: 1, failed: 1 })
  for (const { count, buckets } of [attempts!.waited, attempts!.ran])
    expect([count, buckets.at(-1)?.count]).toEqual([3, 3])

  const feeds = await walrus.queue('feeds')
  const inputs: unknown[] = []
  const worker = feeds.work((input) => inputs.push(input))
  await expect.poll(() => inputs).toEqual(['replacement', 'other'])
  await worker.close()
}

export async function expectQueues(walrus: Walrus, stored: StoredQueues): Promise<void> {
  const { isRunning, hasRevisions, hasCountsAndPlaces } = stored
  if (hasRevisions) await expectRevisedJobs(walrus)
  if (hasCountsAndPlaces) await expectCountsAndPlaces(walrus)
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
