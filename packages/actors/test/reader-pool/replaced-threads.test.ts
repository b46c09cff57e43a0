import { writeFileSync } from 'node:fs'
import path from 'node:path'
import { pathToFileURL } from 'node:url'
import { expect, test } from 'vitest'
import { TaskPool } from '#actors/log/pool/task-pool.js'
import { temporaryDirectory } from '../../../core/test/support/temporary.js'

const TASK = `import { threadId } from 'node:worker_threads'
export const wait = (gate) => (gate && Atomics.wait(gate, 0, 0), threadId)`

test('replaced threads finish their running and queued tasks, stay in the counts, and end with the pool', async () => {
  const file = path.join(temporaryDirectory(), 'task.mjs')
  writeFileSync(file, TASK)
  const pool = new TaskPool(pathToFileURL(file).href, 'wait', 1, 'package')
  const run = (gate?: Int32Array) => pool.run<number>(gate, { name: 'wait' })
  const gate = new Int32Array(new SharedArrayBuffer(4))
  const earlier = Promise.all([run(gate), run()])
  pool.replaceThreads()
  const later = await run()
  Atomics.store(gate, 0, 1)
  Atomics.notify(gate, 0)
  const [running, queued] = await earlier
  expect(queued).toBe(running)
  expect(later).not.toBe(running)
  await pool.close()
  expect(pool.snapshot).toEqual({ threads: 0, waiting: 0, done: 3 })
})
