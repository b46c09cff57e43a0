// The queues of the case `jobs`, each set up for its highest rate in one process. Each acknowledges a job only once it is synced.

import { Walrus } from '@walrus-log/actors'
import { loadPackage } from '../peers/node-driver/package-loader.js'
import { JOBS_AT_ONCE, type Job, type QueuePlace } from './queue.js'

export interface JobOptions {
  /** Limit each tenant. BullMQ has no such option. */
  hasLimits?: boolean
  /** Walrus only: let a crash repeat as many jobs as in pg-boss, instead of as many as in BullMQ. */
  isBatched?: boolean
}

export interface JobQueue {
  /** Resolves when the job is on disk. */
  add(job: Job): Promise<unknown>
  /** Resolves when all the jobs are on disk. */
  addBulk(jobs: Job[]): Promise<unknown>
  /** Untimed preparation for draining a backlog. */
  analyze?(): Promise<unknown>
  /** Starts a worker. Resolves to a function that stops it, once its completions are stored. */
  work(handle: (job: Job) => void): Promise<() => Promise<unknown>>
  /** The number of jobs whose completion is not stored. */
  unfinished(): Promise<number>
  /** Untimed removal of completed jobs. */
  clear?(): Promise<unknown>
}

const PARTITIONS = 4
/** The limits are enforced, but are too high to hold the rate down. */
const PARALLEL_PER_TENANT = 4
const RATE_PER_SECOND_PER_TENANT = 10_000
/** One worker's batch is in the database while the other's is in Node. */
const BOSS_WORKERS = 2
const BOSS_BATCH_JOBS = 1000

async function walrus({ directory }: QueuePlace, { hasLimits, isBatched }: JobOptions): Promise<JobQueue> {
  const log = await Walrus.open(directory)
  const topic = await log.topic<Job>('jobs', { codec: 'json', partitions: PARTITIONS, durability: 'disk' })
  const producer = topic.producer()
  const limits = hasLimits && { parallelPerKey: PARALLEL_PER_TENANT, ratePerSecondPerKey: RATE_PER_SECOND_PER_TENANT }
  return {
    add: (job) => topic.append(job, { key: job.tenant }),
    async addBulk(jobs) {
      for (const job of jobs) while (!producer.send(job, { key: job.tenant })) await producer.ready()
      await producer.flush()
    },
    async work(handle) {
      const consumer = topic.consumer('workers', {
        checkpoint: isBatched ? { every: BOSS_WORKERS * BOSS_BATCH_JOBS } : 'each',
      })
      const ended = consumer.each(async ({ value }) => handle(value), {
        order: 'none',
        parallel: JOBS_AT_ONCE,
        ...limits,
      })
      return () => Promise.all([consumer.close({ deadlineMs: 10_000 }), ended])
    },
    unfinished: async () => (await topic.describeGroup('workers'))!.lag,
  }
}

interface BullMq {
  Queue: new (
    name: string,
    options: object,
  ) => {
    add(name: string, job: Job): Promise<unknown>
    addBulk(jobs: { name: string; data: Job }[]): Promise<unknown>
    getJobCountByTypes(...states: string[]): Promise<number>
  }
  Worker: new (
    name: string,
    handle: (job: { data: Job }) => Promise<void>,
    options: object,
  ) => { waitUntilReady(): Promise<unknown>; close(): Promise<void> }
}

async function bullmq({ port, packages }: QueuePlace): Promise<JobQueue> {
  const { Queue, Worker } = loadPackage<BullMq>(packages, 'bullmq')
  const connection = { host: '127.0.0.1', port }
  const queue = new Queue('jobs', { connection, defaultJobOptions: { removeOnComplete: true } })
  return {
    add: (job) => queue.add('job', job),
    addBulk: (jobs) => queue.addBulk(jobs.map((data) => ({ name: 'job', data }))),
    async work(handle) {
      const worker = new Worker('jobs', async ({ data }) => handle(data), { connection, concurrency: JOBS_AT_ONCE })
      await worker.waitUntilReady()
      return () => worker.close()
    },
    unfinished: () => queue.getJobCountByTypes('waiting', 'active', 'delayed', 'failed'),
  }
}

interface Boss {
  on(event: string, listener: (error: Error) => void): void
  start(): Promise<unknown>
  createQueue(name: string, options: object): Promise<unknown>
  send(name: string, job: Job, options: object): Promise<unknown>
  insert(name: string, jobs: { data: Job }[]): Promise<unknown>
  work(name: string, options: object, handle: (jobs: { data: Job }[]) => Promise<void>): Promise<unknown>
  offWork(name: string, options: object): Promise<unknown>
  getDb(): { executeSql(text: string): Promise<{ rows: { count: string }[] }> }
}

async function pgBoss({ directory, port, packages }: QueuePlace, { hasLimits }: JobOptions): Promise<JobQueue> {
  const { PgBoss } = loadPackage<{ PgBoss: new (options: object) => Boss }>(packages, 'pg-boss')
  const boss = new PgBoss({ host: directory, port, user: 'bench', database: 'postgres', useListenNotify: true })
  boss.on('error', ({ message }) => {
    throw new Error(`pg-boss: ${message}`)
  })
  await boss.start()
  await boss.createQueue('jobs', { notify: true })
  const sql = (text: string) => boss.getDb().executeSql(text)
  const groupOf = ({ tenant }: Job): object => (hasLimits ? { group: { id: tenant } } : {})
  const options = {
    localConcurrency: BOSS_WORKERS,
    batchSize: BOSS_BATCH_JOBS,
    burstWhenBatchFull: true,
    // The shortest interval that it accepts.
    pollingIntervalSeconds: 0.5,
    notifyPollingIntervalSeconds: 0.5,
    ...(hasLimits && { groupConcurrency: PARALLEL_PER_TENANT }),
  }
  return {
    add: (job) => boss.send('jobs', job, groupOf(job)),
    addBulk: (jobs) =>
      boss.insert(
        'jobs',
        jobs.map((data) => ({ data, ...groupOf(data) })),
      ),
    // Autovacuum would do this for a backlog that had grown over minutes.
    analyze: () => sql('ANALYZE pgboss.job'),
    async work(handle) {
      await boss.work('jobs', options, async (jobs) => {
        for (const { data } of jobs) handle(data)
      })
      return () => boss.offWork('jobs', { wait: true })
    },
    unfinished: async () =>
      Number((await sql("SELECT count(*) FROM pgboss.job WHERE state <> 'completed'")).rows[0].count),
    clear: () => sql('TRUNCATE pgboss.job'),
  }
}

export const JOB_ENGINES = { walrus, bullmq, 'pg-boss': pgBoss }
export type JobEngineName = keyof typeof JOB_ENGINES
