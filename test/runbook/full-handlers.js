// Runs handlers that write, or wait for too long, while the disk is full. Run it in a mount namespace of its own.

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import fs from 'node:fs'
import path from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { Cluster, Walrus } from 'walrus-log'

const [disk, kind] = process.argv.slice(2)
const [dataDir, other] = [path.join(disk, 'data'), path.join(disk, 'other')]
const VALUE = 'x'.repeat(200_000)

execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=100m', 'tmpfs', disk])
const walrus =
  kind === 'node'
    ? await Cluster.join({ dataDir, raftPort: 0, clientPort: 0, timeoutMs: 5000 })
    : await Walrus.open(dataDir)
const [input, output] = await Promise.all(['input', 'output'].map((name) => walrus.topic(name, { codec: 'utf8' })))
const [jobs, slow] = [await walrus.queue('jobs'), await walrus.queue('slow')]
await walrus.topic('dead', { codec: jobs.topic.config.codec })
await input.append('first')
await input.consumer('earlier', { follow: false }).each(() => {})

/** @type {Record<string, () => unknown>} */
const steps = {
  append: () => output.append(VALUE),
  transaction: () => walrus.transaction((transaction) => void transaction.append(output, VALUE)),
  schedule: () => output.schedule(VALUE, { afterMs: 0 }),
  letter: () => assert.fail('bad input'),
}
for (const id of Object.keys(steps)) await jobs.add(VALUE, { id })
await slow.add(null, { id: 'waits' })
assert.throws(() => fs.writeFileSync(other, Buffer.alloc(100 * 2 ** 20)), { code: 'ENOSPC' })

/** Waits until that many jobs are postponed or have failed, and expects the former. @param {typeof jobs} queue @param {number} count */
async function untilPostponed(queue, count) {
  for (; ; await setTimeout(50)) {
    const { delayed, failed } = await queue.counts()
    assert.equal(failed, 0)
    if (delayed === count) return
  }
}

// Nothing in this thread has met the full disk yet, so only the service knows of it.
await assert.rejects(slow.add(VALUE.repeat(10)), { code: 'DISK_FULL' })
slow.work(() => (fs.existsSync(other) ? new Promise(() => {}) : undefined), { timeoutMs: 100 })
await untilPostponed(slow, 1)

/** @type {string[]} */
const started = []
jobs.work(
  async (_, { id }) => {
    started.push(id)
    await steps[id]()
  },
  { parallel: 4, deadLetters: 'dead' },
)
let calls = 0
const consumed = Promise.all([
  input.consumer('each', { follow: false }).each(() => {
    calls++
    return output.append(VALUE)
  }),
  input.consumer('transform', { follow: false }).transform((_, transaction) => void transaction.append(output, VALUE)),
])

await untilPostponed(jobs, 4)
if (kind === 'node') {
  // Each repeat of a write that has timed out could be stored too.
  await jobs.retry('append', { delayed: true })
  await untilPostponed(jobs, 4)
  assert.equal(started.length, 4)
  for (let tries = 0; tries < 3; await setTimeout(50))
    if (await input.retryNow('each', { partition: 0, offset: 0 })) tries++
  assert.equal(calls, 1)
}

fs.rmSync(other)
await Promise.all([
  consumed,
  slow.result('waits'),
  ...['append', 'transaction', 'schedule'].map((id) => jobs.result(id)),
])
await assert.rejects(jobs.result('letter'), /has failed: AssertionError.*bad input/)
await walrus.close()
console.log('done')
