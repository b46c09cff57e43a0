// The queues of the cases `jobs` and `queue`, each set up for its highest rate in one process. Each acknowledges a job only once it is synced.

import { randomUUID } from 'node:crypto'
import { Cluster, Walrus } from 'walrus-log'
import { loadPackage } from '../peers/node-driver/package-loader.js'
import { JOBS_AT_ONCE, JOBS_KEPT, type Job, type QueuePlace, resultOf } from './queue.js'

export interface JobOptions {
  /** Limit each tenant. BullMQ has no such option. */
  hasLimits?: boolean
  /** Walrus only: let a crash repeat as many jobs as in pg-boss, instead of as many as in BullMQ. */
  isBatched?: boolean
  /** Give each job an id, and store its result. `walrus.queue` always does. */
  hasIds?: boolean
  /** `walrus.queue` only: open the log with `shared`, or connect to these nodes. */
  isShared?: boolean
  addresses?: string[]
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

async function walrusQueue(
  { directory }: QueuePlace,
  { hasLimits, isShared, addresses }: JobOptions,
): Promise<JobQueue> {
  const log = await (addresses ? Cluster.connect(addresses) : Walrus.open(directory, { shared: isShared }))
  const queue = await log.queue<Job>('jobs', {
    keepMax: JOBS_KEPT,
    ...(hasLimits && { concurrencyPerTenant: PARALLEL_PER_TENANT }),
  })
  const tenantOf = ({ tenant }: Job): string | undefined => (hasLimits ? tenant : undefined)
  return {
    add: (job) => queue.add(job, { id: randomUUID(), tenant: tenantOf(job) }),
    addBulk: (jobs) => queue.addAll(jobs.map((input) => ({ input, id: randomUUID(), tenant: tenantOf(input) }))),
    async work(handle) {
      const worker = queue.work(async (job) => withResult(handle, job), { parallel: JOBS_AT_ONCE })
      return () => worker.close({ deadlineMs: 10_000 })
    },
    async unfinished() {
      const { waiting, running, failed } = await queue.counts()
      return waiting + running + failed
    },
  }
}

function withResult(handle: (job: Job) => void, job: Job): object {
  handle(job)
  return resultOf(job)
}

interface BullMq {
  Queue: new (
    name: string,
    options: object,
  ) => {
    add(name: string, job: Job, options?: object): Promise<unknown>
    addBulk(jobs: { name: string; data: Job; opts?: object | undefined }[]): Promise<unknown>
    getJobCountByTypes(...states: string[]): Promise<number>
  }
  Worker: new (
    name: string,
    handle: (job: { data: Job }) => Promise<unknown>,
    options: object,
  ) => { waitUntilReady(): Promise<unknown>; close(): Promise<void> }
}

async function bullmq({ port, packages }: QueuePlace, { hasIds }: JobOptions): Promise<JobQueue> {
  const { Queue, Worker } = loadPackage<BullMq>(packages, 'bullmq')
  const connection = { host: '127.0.0.1', port }
  const queue = new Queue('jobs', { connection, defaultJobOptions: { removeOnComplete: hasIds ? JOBS_KEPT : true } })
  const idOption = (): object | undefined => (hasIds ? { jobId: randomUUID() } : undefined)
  return {
    add: (job) => queue.add('job', job, idOption()),
    addBulk: (jobs) => queue.addBulk(jobs.map((data) => ({ name: 'job', data, opts: idOption() }))),
    async work(handle) {
      const run = async ({ data }: { data: Job }): Promise<unknown> =>
        hasIds ? withResult(handle, data) : handle(data)
      const worker = new Worker('jobs', run, { connection, concurrency: JOBS_AT_ONCE })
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
  work(name: string, options: object, handle: (jobs: { id: string; data: Job }[]) => Promise<unknown>): Promise<unknown>
  offWork(name: string, options: object): Promise<unknown>
  getDb(): { executeSql(text: string): Promise<{ rows: { count: string }[] }> }
}

async function pgBoss({ directory, port, packages }: QueuePlace, { hasLimits, hasIds }: JobOptions): Promise<JobQueue> {
  const { PgBoss } = loadPackage<{ PgBoss: new (options: object) => Boss }>(packages, 'pg-boss')
  const boss = new PgBoss({ host: directory, port, user: 'bench', database: 'postgres', useListenNotify: true })
  boss.on('error', ({ message }) => {
    throw new Error(`pg-boss: ${message}`)
  })
  await boss.start()
  await boss.createQueue('jobs', { notify: true })
  const sql = (text: string) => boss.getDb().executeSql(text)
  const optionsOf = ({ tenant }: Job): object => ({
    ...(hasLimits && { group: { id: tenant } }),
    ...(hasIds && { id: randomUUID() }),
  })
  const options = {
    localConcurrency: BOSS_WORKERS,
    batchSize: BOSS_BATCH_JOBS,
    burstWhenBatchFull: true,
    // The shortest interval that it accepts.
    pollingIntervalSeconds: 0.5,
    notifyPollingIntervalSeconds: 0.5,
    ...(hasIds && { perJobResults: true }),
    ...(hasLimits && { groupConcurrency: PARALLEL_PER_TENANT }),
  }
  return {
    add: (job) => boss.send('jobs', job, optionsOf(job)),
    addBulk: (jobs) =>
      boss.insert(
        'jobs',
        jobs.map((data) => ({ data, ...optionsOf(data) })),
      ),
    // Autovacuum would do this for a backlog that had grown over minutes.
    analyze: () => sql('ANALYZE pgboss.job'),
    async work(handle) {
      await boss.work('jobs', options, async (jobs) => {
        if (hasIds) return jobs.map(({ id, data }) => ({ id, status: 'completed', output: withResult(handle, data) }))
        for (const { data } of jobs) handle(data)
        return undefined
      })
      return () => boss.offWork('jobs', { wait: true })
    },
    unfinished: async () =>
      Number((await sql("SELECT count(*) FROM pgboss.job WHERE state <> 'completed'")).rows[0].count),
    clear: () => sql('TRUNCATE pgboss.job'),
  }
}

export const JOB_ENGINES = { walrus, 'walrus-queue': walrusQueue, bullmq, 'pg-boss': pgBoss }
export type JobEngineName = keyof typeof JOB_ENGINES
