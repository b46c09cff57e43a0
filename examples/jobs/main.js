import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'

const JOBS = 120

const directory = mkdtempSync(join(tmpdir(), 'walrus-jobs-'))
process.env.WALRUS_DATA_DIR = directory
const { walrus, reports } = await import('./jobs.js')

/** Resolves once the worker has started a job. `started` lists its jobs, and grows. */
async function startWorker() {
  const file = fileURLToPath(new URL('./worker.js', import.meta.url))
  const child = spawn(process.execPath, [file], { stdio: ['ignore', 'pipe', 'inherit'] })
  /** @type {string[]} */
  const started = []
  const lines = createInterface({ input: child.stdout }).on('line', (line) => started.push(line))
  await once(lines, 'line')
  /** @param {NodeJS.Signals} signal */
  const stop = (signal) => child.kill(signal) && once(child, 'close')
  return { started, stop }
}

const jobs = Array.from({ length: JOBS }, (_, number) => ({
  id: `report-${number}`,
  tenant: `tenant-${number % 7}`,
  priority: number % 3 === 0 ? 1 : 0, // paying customers go first
  input: { pages: 1 + (number % 5) },
}))
const thirds = [0, 1, 2].map((third) => jobs.filter((_, number) => Math.floor((3 * number) / JOBS) === third))

// Each job is added twice, as by a customer who clicks twice.
await reports.addAll([...thirds[0], ...thirds[0]])
const killed = await startWorker()
await killed.stop('SIGKILL')
console.log(`killed a worker after ${(await reports.counts()).done} jobs`)

await reports.addAll([...thirds[1], ...thirds[1]])
const old = await startWorker()
await old.stop('SIGTERM')
console.log(`stopped a worker after ${(await reports.counts()).done} jobs`)

await reports.addAll([...thirds[2], ...thirds[2]])
const last = await startWorker()
const results = await Promise.all(jobs.map(({ id }) => reports.result(id)))
const addedAgain = await reports.addAll(jobs)
await last.stop('SIGTERM')
await walrus.close()
rmSync(directory, { recursive: true })

for (const [at, { id, input }] of jobs.entries())
  if (results[at] !== `report of ${input.pages} pages`) throw new Error(`${id} has the result ${results[at]}`)
if (addedAgain.some(({ isNew }) => isNew)) throw new Error('a finished job was added again')
const started = [...old.started, ...last.started]
if (new Set(started).size < started.length) throw new Error('a job ran again, although its worker was not killed')
console.log(`${JOBS} jobs are done, and only those of the killed worker ran again`)
