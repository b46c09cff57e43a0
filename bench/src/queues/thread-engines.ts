// The workers of the case `job-threads`. Each queue acknowledges a job or a result only once it is synced.

import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type * as Entry from 'walrus-log'
import { loadPackage } from '../peers/node-driver/package-loader.js'
import handler, { type Task, timeCalls } from '../workers/compute.js'
import { JOBS_KEPT, type QueuePlace } from './queue.js'

const PARALLEL = 2
const MODULE = new URL('../workers/compute.js', import.meta.url)
const PROCESSOR = new URL('../workers/compute.processor.js', import.meta.url)

/** A queue with one worker. */
export interface WorkedQueue {
  /** Pauses the queue, and adds the jobs. The returned function resumes it, and resolves to the last job's result once all are stored. */
  fill(jobs: number, task: Task): Promise<() => Promise<number>>
  /** Walrus only: the time per awaited append to the queue's log, in milliseconds. */
  timeAppends?(appends: number): Promise<number>
  close(): Promise<void>
}

async function walrus({ directory, packages }: QueuePlace, isOnThreads: boolean): Promise<WorkedQueue> {
  const { Walrus }: typeof Entry = await import(pathToFileURL(join(packages, 'dist/index.js')).href)
  const log = await Walrus.open(directory)
  const queue = await log.queue<Task, number>('jobs', { keepMax: JOBS_KEPT })
  if (isOnThreads) queue.work(MODULE, { parallel: PARALLEL })
  else queue.work(handler, { parallel: PARALLEL })
  let total = 0
  return {
    async fill(jobs, input) {
      await queue.pause()
      const added = await queue.addAll(Array.from({ length: jobs }, () => ({ input })))
      total += jobs
      return async () => {
        await queue.resume()
        const result = await queue.result(added[jobs - 1].id)
        // The last job may have overtaken another.
        for (;;) {
          const { done, failed } = await queue.counts()
          if (failed > 0) throw new Error('a job of Walrus has failed')
          if (done === total) return result
        }
      }
    },
    async timeAppends(appends) {
      const topic = await log.topic<number>('appends', { codec: 'json' })
      return timeCalls(appends, (index) => topic.append(index))
    },
    close: () => log.close(),
  }
}

interface BullMq {
  Queue: new (
    name: string,
    options: object,
  ) => {
    addBulk(jobs: { name: string; data: Task }[]): Promise<unknown>
    pause(): Promise<void>
    resume(): Promise<void>
  }
  Worker: new (
    name: string,
    processor: URL,
    options: object,
  ) => NodeJS.EventEmitter & { waitUntilReady(): Promise<unknown>; close(): Promise<void> }
}

async function bullmq({ port, packages }: QueuePlace, useWorkerThreads: boolean): Promise<WorkedQueue> {
  const { Queue, Worker } = loadPackage<BullMq>(packages, 'bullmq')
  const connection = { host: '127.0.0.1', port }
  const queue = new Queue('jobs', { connection, defaultJobOptions: { removeOnComplete: JOBS_KEPT } })
  const worker = new Worker('jobs', PROCESSOR, { connection, concurrency: PARALLEL, useWorkerThreads })
  await worker.waitUntilReady()
  return {
    async fill(jobs, data) {
      await queue.pause()
      await queue.addBulk(Array.from({ length: jobs }, () => ({ name: 'job', data })))
      return () =>
        new Promise((resolve, reject) => {
          let left = jobs
          worker.removeAllListeners('completed').on('completed', (_, result) => --left === 0 && resolve(result))
          worker.removeAllListeners('failed').on('failed', (_, error) => reject(error))
          queue.resume().catch(reject)
        })
    },
    close: () => worker.close(),
  }
}

export const THREAD_ENGINES = {
  function: (place: QueuePlace) => walrus(place, false),
  threads: (place: QueuePlace) => walrus(place, true),
  'bullmq-threads': (place: QueuePlace) => bullmq(place, true),
  'bullmq-processes': (place: QueuePlace) => bullmq(place, false),
}
export type ThreadEngineName = keyof typeof THREAD_ENGINES
