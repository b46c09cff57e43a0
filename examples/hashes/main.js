import { fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { availableParallelism, tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'

const BLOCKS = 200

const directory = mkdtempSync(join(tmpdir(), 'walrus-hashes-'))
process.env.WALRUS_DATA_DIR = directory
const { walrus, chains } = await import('./jobs.js')

/** Returns a function that stops the worker as a deploy would. */
function startWorker() {
  const child = fork(new URL('./worker.js', import.meta.url))
  return () => child.kill('SIGTERM') && once(child, 'close')
}

/** @param {string} id @param {'saved' | 'progress'} field */
async function untilJobHas(id, field) {
  while ((await chains.get(id))?.[field] === undefined) await sleep(10)
}

const stopOld = startWorker()
const short = Array.from({ length: 2 * availableParallelism() }, () => ({ input: { length: 3, prefix: '000' } }))
await Promise.all((await chains.addAll(short)).map(({ id }) => chains.result(id)))
console.log(`${short.length} short jobs are done`)

await chains.add({ length: BLOCKS, prefix: '000' }, { id: 'long' })
await untilJobHas('long', 'saved')
const stopNew = startWorker()
await stopOld()
await chains.result('long')

const mined = []
for await (const batch of (await walrus.topic('blocks')).read())
  for (const { value } of batch) if (value.chain === 'long') mined.push(value)
if (mined.length !== BLOCKS || mined.some(({ height }, at) => height !== at + 1))
  throw new Error('a block was repeated or skipped')
const workers = new Set(mined.map(({ pid }) => pid))
console.log(`the long job mined each of its ${BLOCKS} blocks once, in ${workers.size} workers`)

// No hexadecimal hash begins with a z, so this handler never returns to its event loop.
await chains.add({ length: 1, prefix: 'z' }, { id: 'runaway' })
await untilJobHas('runaway', 'progress')
await chains.cancel('runaway')
await chains.result('runaway').catch(({ code }) => console.log(`the runaway job has ended with ${code}`))

await stopNew()
await walrus.close()
rmSync(directory, { recursive: true })
