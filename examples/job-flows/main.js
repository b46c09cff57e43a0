import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { Walrus } from 'walrus-log'

const FILES = ['cats.mp4', 'broken.mp4', 'dogs.mp4']
const directory = mkdtempSync(join(tmpdir(), 'walrus-flows-'))

async function startWorker() {
  const file = fileURLToPath(new URL('./worker.js', import.meta.url))
  const env = { ...process.env, WALRUS_DATA_DIR: directory, NODE_NO_WARNINGS: '1' }
  const child = spawn(process.execPath, [file], { env, stdio: ['ignore', 'pipe', 'inherit'] })
  const lines = createInterface({ input: child.stdout })
  let attempts = 0
  await new Promise((ready) => lines.on('line', (line) => (line === 'ready' ? ready(line) : attempts++)))
  return {
    /** @param {number} count */
    async untilAttempts(count) {
      while (attempts < count) await once(lines, 'line')
    },
    /** @param {NodeJS.Signals} signal */
    stop: (signal) => child.kill(signal) && once(child, 'close'),
  }
}

// The first worker owns the log, so this process takes over when that is killed.
let worker = await startWorker()
const walrus = await Walrus.open(directory, { shared: true })
const [uploads, videos, releases] = await Promise.all(
  ['uploads', 'videos', 'releases'].map((name) => walrus.queue(name)),
)

await uploads.addAll(FILES.map((file) => ({ id: file, input: { file } })))

/** @param {string} id */
async function outcomeOf(id) {
  await uploads.result(id)
  await videos.result(id)
  return `${String(await releases.result(id)).split('\n').length} parts are published`
}
const outcomes = Promise.all(FILES.map((id) => outcomeOf(id).catch((error) => error.message)))

for (const signal of /** @type {const} */ (['SIGKILL', 'SIGTERM', 'SIGKILL', 'SIGTERM'])) {
  await Promise.race([worker.untilAttempts(30), outcomes])
  await worker.stop(signal)
  console.log(signal === 'SIGKILL' ? 'killed the worker' : 'deployed a new worker')
  worker = await startWorker()
}
for (const [at, outcome] of (await outcomes).entries()) console.log(`${FILES[at]}: ${outcome}`)

await worker.stop('SIGTERM')
for (const { queue, attempts } of (await walrus.inspect()).log?.queues ?? [])
  console.log(`${queue}: ${attempts?.outcomes.done} done, ${attempts?.outcomes.failed} failed`)
await walrus.close()
rmSync(directory, { recursive: true })
