import { fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'

const JOBS = 120

const directory = mkdtempSync(join(tmpdir(), 'walrus-jobs-'))
process.env.WALRUS_DATA_DIR = directory

async function start() {
  const worker = fork(new URL('./worker.js', import.meta.url))
  await once(worker, 'message')
  return worker
}

/** @param {import('node:child_process').ChildProcess} worker */
const kill = (worker) => worker.kill('SIGKILL') && once(worker, 'exit')

const workers = [await start(), await start()]
const { walrus, statusOf, submit } = await import('./jobs.js')
const jobs = Array.from({ length: JOBS }, (_, number) => ({
  id: `report-${number}`,
  tenant: `tenant-${number % 7}`,
  isPaying: number % 3 === 0,
  input: { pages: 1 + (number % 5) },
}))
const states = () => Promise.all(jobs.map(({ id }) => statusOf(id)))

async function untilHandled() {
  for (const name of ['jobs-free', 'jobs-paid']) {
    const topic = await walrus.topic(name)
    while ((await topic.groups())[0]?.lag !== 0) await sleep(50)
  }
}

// Each job is submitted twice, as by a customer who clicks twice.
for (const [at, worker] of workers.entries()) {
  const some = jobs.filter((_, number) => number % workers.length === at)
  await Promise.all([...some, ...some].map(submit))
  await kill(worker)
  console.log(`killed a worker after ${(await states()).filter(({ status }) => status === 'done').length} jobs`)
  workers[at] = await start()
}
await untilHandled()
const finished = await states()
await Promise.all(jobs.map(submit))
await untilHandled()
const again = await states()
await walrus.close()
await Promise.all(workers.map(kill))
rmSync(directory, { recursive: true })

for (const [at, { id, input }] of jobs.entries()) {
  const { status, progress, result, attempts } = again[at]
  const isRight = status === 'done' && progress === 1 && result === `report of ${input.pages} pages`
  if (!isRight || attempts !== finished[at].attempts) throw new Error(`${id} is ${JSON.stringify(again[at])}`)
}
console.log(`${JOBS} jobs are done, and none ran again when it was submitted again`)
