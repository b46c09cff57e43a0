// The short form of `npm run faults soak`, which counts resources instead of watching them over time.

import { expect, onTestFinished, test } from 'vitest'
import { temporaryDirectory } from '../../../core/test/support/temporary.js'
import { Deployment } from './deployment.js'

const OPERATIONS = [
  ...['topic', 'append', 'producer', 'closed-producer', 'break', 'consumer'],
  ...['transaction', 'schedule', 'entity', 'actor', 'console', 'small-queue'],
]
/** How often a round runs each operation. */
const TIMES = 200
/** Caches and pools fill during the first rounds. */
const ROUNDS_MAX = 10

/** The live objects by class, the entries of tables, and the descriptors, lanes and threads of each process. */
async function countsOf(deployment: Deployment) {
  const counts = new Map<string, number>()
  for (const [owner, { threads, descriptors, lanes = 0 }] of Object.entries(await deployment.probe({ counts: true }))) {
    for (const some of [{ descriptors, lanes, threads: threads.length }, ...threads.map((thread) => thread.counts)])
      for (const [name, count] of Object.entries(some ?? {}))
        counts.set(`${owner}: ${name}`, count + (counts.get(`${owner}: ${name}`) ?? 0))
  }
  return counts
}

test.each([
  ['one host', { nodes: 0 }],
  ['a shared log', { nodes: 0, shared: true }],
  ['a node and its client', { nodes: 1 }],
])('what a request handler does leaves nothing behind on %s', async (_, kind) => {
  const deployment = new Deployment(temporaryDirectory())
  onTestFinished(() => deployment.stop())
  await deployment.start({ ...kind, paddingBytes: 0, durability: 'os' })
  const runRound = async () => {
    for (const name of OPERATIONS) await deployment.call('repeat', { name, times: TIMES, parallel: 4 })
    return countsOf(deployment)
  }
  let before = await runRound()
  expect(before.get('application: entries')).toBeGreaterThan(0)
  // A count has levelled off once a round adds less than one for every second operation.
  const growing = new Map([...before].map(([name, count]) => [name, [count]]))
  for (let round = 1; round < ROUNDS_MAX && growing.size > 0; round++) {
    const after = await runRound()
    for (const [name, history] of growing) {
      const count = after.get(name) ?? 0
      if (count - (before.get(name) ?? 0) < TIMES / 2) growing.delete(name)
      else history.push(count)
    }
    before = after
  }
  expect(Object.fromEntries(growing)).toEqual({})
})

test.each([
  ['one host', false],
  ['a shared log', true],
])('a thousand idle queues with workers start no thread on %s', async (_, shared) => {
  const deployment = new Deployment(temporaryDirectory())
  onTestFinished(() => deployment.stop())
  await deployment.start({ nodes: 0, shared, paddingBytes: 0, durability: 'os' })
  const threadsAfter = async (times: number) => {
    await deployment.call('repeat', { name: 'idle-queue', times, parallel: 16 })
    const threads = Object.values(await deployment.probe()).flatMap((usage) => usage.threads)
    // The threads of a pool come and go.
    return threads.filter(({ name }) => !name.startsWith('pool')).length
  }
  const before = await threadsAfter(16)
  expect(await threadsAfter(1000)).toBe(before)
})
