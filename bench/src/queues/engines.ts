// The queues under comparison. Each acknowledges a job only once it is synced.

import { join } from 'node:path'
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import type * as Entry from 'walrus-log'
import { loadPackage } from '../peers/node-driver/package-loader.js'
import { JOBS_AT_ONCE, JOBS_KEPT, type Job, type Queue, type QueuePlace, resultOf } from './queue.js'

/** SQLite cannot notify another process, so an idle worker polls. */
const POLL_MS = 5

/** No queue, but its ceiling: a job is only appended, and counts as handled once it is acknowledged. */
async function walrusAppend({ directory, packages }: QueuePlace): Promise<Queue> {
  const { Walrus }: typeof Entry = await import(pathToFileURL(join(packages, 'dist/index.js')).href)
  const topic = await (await Walrus.open(directory, { shared: true })).topic<Job>('jobs', { codec: 'json' })
  let acknowledged: (job: Job) => void
  return {
    add: (job) => topic.append(job).then(() => acknowledged(job)),
    work(handle) {
      acknowledged = handle
    },
  }
}

async function walrusQueue({ directory, packages }: QueuePlace, processes: number): Promise<Queue> {
  const { Walrus }: typeof Entry = await import(pathToFileURL(join(packages, 'dist/index.js')).href)
  const log = await Walrus.open(directory, { shared: processes > 1 })
  const queue = await log.queue<Job>('jobs', { keepMax: JOBS_KEPT })
  const run = async (job: Job, handle: (job: Job) => void): Promise<object> => {
    handle(job)
    return resultOf(job)
  }
  return {
    add: (job) => queue.add(job, { id: `job-${job.id}` }),
    work: (handle) => void queue.work((job) => run(job, handle), { parallel: JOBS_AT_ONCE }),
    async isSettled() {
      const { waiting, running, failed } = await queue.counts()
      return waiting + running + failed === 0
    },
  }
}

interface Database {
  pragma(text: string): unknown
  exec(text: string): void
  prepare(text: string): { run(...values: unknown[]): void; all(...values: unknown[]): Row[] }
  transaction<Result>(work: () => Result): { immediate(): Result }
}

interface Row {
  id: number
  job: string
}

/** A job has a unique name, and is kept with its result. A partial index finds the waiting jobs among the kept ones. */
function jobTable(database: Database) {
  database.exec(`
    CREATE TABLE IF NOT EXISTS jobs (id INTEGER PRIMARY KEY, name TEXT NOT NULL UNIQUE, job TEXT NOT NULL, worker INTEGER, result TEXT);
    CREATE INDEX IF NOT EXISTS waiting ON jobs (id) WHERE worker IS NULL`)
  const insert = database.prepare('INSERT OR IGNORE INTO jobs (name, job) VALUES (?, ?)')
  const finish = database.prepare('UPDATE jobs SET result = ? WHERE id = ?')
  const expire = database.prepare('DELETE FROM jobs WHERE id <= ? AND result IS NOT NULL')
  return {
    insert: (job: Job) => insert.run(`job-${job.id}`, JSON.stringify(job)),
    complete(handled: { id: number; job: Job }[]) {
      for (const { id, job } of handled) finish.run(JSON.stringify(resultOf(job)), id)
      if (handled.length > 0) expire.run(handled[handled.length - 1].id - JOBS_KEPT)
    },
  }
}

/** The callers of one turn share a transaction. A worker completes its handled jobs in the transaction that claims the next ones. */
async function sqlite({ directory, packages }: QueuePlace): Promise<Queue> {
  const open = loadPackage<new (path: string, options: object) => Database>(packages, 'better-sqlite3')
  const database = new open(join(directory, 'jobs.sqlite'), { timeout: 60_000 })
  database.pragma('journal_mode = WAL')
  database.pragma('synchronous = FULL')
  const table = jobTable(database)
  const free = 'SELECT id FROM jobs WHERE worker IS NULL ORDER BY id LIMIT ?'
  const peek = database.prepare(free)
  const claim = database.prepare(`UPDATE jobs SET worker = ? WHERE id IN (${free}) RETURNING id, job`)
  const added: Job[] = []
  let handled: { id: number; job: Job }[] = []
  let committed: Promise<void> | undefined
  const insertAdded = database.transaction(() => {
    committed = undefined
    for (const job of added.splice(0)) table.insert(job)
  })
  const exchange = database.transaction(() => {
    table.complete(handled)
    return claim.all(process.pid, JOBS_AT_ONCE)
  })
  return {
    add(job) {
      added.push(job)
      committed ??= nextTurn().then(() => insertAdded.immediate())
      return committed
    },
    async work(handle) {
      for (;;) {
        if (handled.length > 0 || peek.all(1).length > 0)
          handled = exchange.immediate().map(({ id, job }) => ({ id, job: JSON.parse(job) }))
        for (const { job } of handled) handle(job)
        await (handled.length < JOBS_AT_ONCE ? sleep(POLL_MS) : nextTurn())
      }
    },
  }
}

interface BullMq {
  Queue: new (name: string, options: object) => { add(name: string, job: Job, options?: object): Promise<unknown> }
  Worker: new (name: string, handle: (job: { data: Job }) => Promise<unknown>, options: object) => unknown
}

async function bullmq({ port, packages }: QueuePlace): Promise<Queue> {
  const { Queue, Worker } = loadPackage<BullMq>(packages, 'bullmq')
  const connection = { host: '127.0.0.1', port }
  const queue = new Queue('jobs', { connection, defaultJobOptions: { removeOnComplete: JOBS_KEPT } })
  return {
    add: (job) => queue.add('job', job, { jobId: `job-${job.id}` }),
    work(handle) {
      const run = async ({ data }: { data: Job }): Promise<object> => {
        handle(data)
        return resultOf(data)
      }
      new Worker('jobs', run, { connection, concurrency: JOBS_AT_ONCE })
    },
  }
}

export const ENGINES = {
  'walrus-append': walrusAppend,
  'walrus-queue': walrusQueue,
  'better-sqlite3-ids': sqlite,
  'bullmq-ids': bullmq,
}
export type EngineName = keyof typeof ENGINES
