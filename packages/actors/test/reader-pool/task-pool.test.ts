import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { fileURLToPath } from 'node:url'
import { expect, onTestFinished, test, vi } from 'vitest'
import { ReaderPool } from '#actors/log/pool/reader-pool.js'
import { TaskPool } from '#actors/log/pool/task-pool.js'
import { expectRefusal, temporaryDirectory, workerUrl } from '../log/fixture.js'
import { replace } from '../support/replace.js'

/** The CommonJS module object, from which piscina reads `Worker` for each new thread. */
const threads = createRequire(import.meta.url)('node:worker_threads') as typeof import('node:worker_threads')

test.skipIf(process.platform === 'win32')(
  'a call fails with RESOURCE_EXHAUSTED if no file descriptors are left for its thread, and the next call succeeds',
  async () => {
    const program = fileURLToPath(workerUrl('without-descriptors'))
    const argument = JSON.stringify({ directory: `${temporaryDirectory()}/log` })
    const child = spawn('sh', ['-c', 'ulimit -n 1000; exec "$0" "$@"', process.execPath, program, argument], {
      stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
    })
    onTestFinished(() => void child.kill('SIGKILL'))
    const messages: unknown[] = []
    child.on('message', (message) => messages.push(message))
    expect(await once(child, 'close')).toEqual([0, null])
    const without = { code: 'RESOURCE_EXHAUSTED', message: expect.stringMatching(/no thread .*ulimit -n/) }
    expect(messages).toEqual([
      { name: 'scan', without },
      { name: 'backup', without },
    ])
  },
  60_000,
)

test('a call whose thread cannot be started is not run later by another thread', async () => {
  const directory = `${temporaryDirectory()}/log`
  const pool = new ReaderPool(directory, undefined)
  onTestFinished(() => pool.close())
  const first = pool.store.topics()
  const refuse = class {
    constructor() {
      throw new Error('Worker initialization failure: EAGAIN')
    }
  }
  const restore = replace(threads, 'Worker', refuse as unknown as typeof threads.Worker)
  onTestFinished(restore)
  await expectRefusal(pool.store.makeDirectory(), 'RESOURCE_EXHAUSTED')
  restore()
  await first.catch(() => {})
  expect(pool.snapshot()).toMatchObject({ threads: 1, waiting: 0, done: 1 })
  await pool.store.makeDirectory()
})

test('idle threads end, except for one that the pool was told to keep', async () => {
  const pools = [0, 1].map(() => new ReaderPool(temporaryDirectory(), undefined))
  onTestFinished(async () => void (await Promise.all(pools.map((pool) => pool.close()))))
  pools[1].keepThread()
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  try {
    await Promise.all(pools.map((pool) => pool.store.topics()))
    vi.runOnlyPendingTimers()
  } finally {
    vi.useRealTimers()
  }
  expect(pools.map((pool) => pool.snapshot().threads)).toEqual([0, 1])
})

test('a running thread takes the tasks if no other can start', async () => {
  const file = `${temporaryDirectory()}/tasks.mjs`
  writeFileSync(file, 'export const echo = (value) => value')
  const pool = new TaskPool(file, 'echo', 2, 'package')
  onTestFinished(() => pool.close())
  pool.keepThread()
  await pool.run(0, { name: 'echo' })
  rmSync(file)
  expect(await Promise.all([1, 2, 3].map((value) => pool.run(value, { name: 'echo' })))).toEqual([1, 2, 3])
})

test('a pool starts no more threads than it has tasks', async () => {
  const file = `${temporaryDirectory()}/tasks.mjs`
  writeFileSync(file, 'export const echo = (value) => value')
  const pool = new TaskPool(file, 'echo', 8, 'package')
  onTestFinished(() => pool.close())
  await Promise.all([1, 2, 3].map((value) => pool.run(value, { name: 'echo' })))
  expect(pool.snapshot.threads).toBeLessThanOrEqual(3)
})
