import { join } from 'node:path'
import { type JobQueue, Walrus, type WorkOptions } from 'walrus-log'
import { atMost, figureOf } from '../figure.js'
import { scaled } from '../settings.js'
import type { Case } from './case.js'

const JOBS = 100_000
const ADDED_AT_ONCE = 1000
const INPUT = 'x'.repeat(200)

async function secondsOf(action: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now()
  await action()
  return (performance.now() - startMs) / 1000
}

/** Resolves to the seconds in which a worker with these options runs all waiting jobs. */
async function drain(queue: JobQueue, handle: () => unknown, options: WorkOptions): Promise<number> {
  const { id } = await queue.add(INPUT, { priority: -1 })
  const seconds = await secondsOf(async () => {
    const worker = queue.work(handle, { parallel: 100, ...options })
    await queue.result(id).catch(() => {})
    await worker.close({ deadlineMs: 60_000 })
  })
  await queue.remove(id)
  return seconds
}

async function measure(queue: JobQueue, jobs: number): Promise<Record<string, number>> {
  const fill = async (): Promise<void> => {
    for (let added = 0; added < jobs; added += ADDED_AT_ONCE)
      await queue.addAll(Array(ADDED_AT_ONCE).fill({ input: INPUT }))
  }
  await fill()
  await drain(queue, () => Promise.reject(new Error('the server is down')), { onFailed() {} })
  let listed = 0
  const iterate = await secondsOf(async () => {
    for await (const _ of queue.jobs('failed')) listed++
  })
  let retried: number | undefined
  const retrying = secondsOf(async () => {
    retried = await queue.retryAll({ error: 'server is down' })
  })
  let stall = 0
  while (retried === undefined) stall = Math.max(stall, await secondsOf(() => queue.counts()))
  if (listed < jobs || retried !== listed)
    throw new Error(`of ${jobs} jobs, ${listed} were listed and ${retried} retried`)
  const hooked = await drain(queue, () => {}, { onDone() {} })
  await fill()
  return { iterate, retryAll: await retrying, stall, hooked, plain: await drain(queue, () => {}, {}) }
}

export const queueFailures: Case = {
  name: 'queue-failures',
  about: 'iterating over and retrying 100,000 failed jobs, and what a hook costs',
  isOptional: true,
  async run(settings) {
    const walrus = await Walrus.open(join(settings.directory, 'failures'))
    const rounds: Record<string, number>[] = []
    try {
      for (let round = 0; round < settings.rounds; round++) {
        const queue = await walrus.queue(`jobs-${round}`, { keepMax: 100, keepFailedMax: 2 * JOBS })
        rounds.push(await measure(queue, scaled(settings, JOBS, ADDED_AT_ONCE)))
      }
    } finally {
      await walrus.close()
    }
    const of = (name: string): number[] => rounds.map((round) => round[name])
    const plain = { unit: 's', against: null }
    return [
      figureOf({ ...plain, name: 'queue-failures/iterate', values: of('iterate') }),
      figureOf({ ...plain, name: 'queue-failures/retry-all', values: of('retryAll'), target: atMost(10) }),
      figureOf({ ...plain, name: 'queue-failures/longest-call-meanwhile', values: of('stall') }),
      figureOf({
        name: 'queue-failures/on-done',
        unit: 's',
        against: 'no hook',
        values: of('hooked'),
        baselines: of('plain'),
      }),
    ]
  },
}
