// A process of either build that uses every part of a shared log, and reports to `shared.test.ts`. It exits with 1 if a call fails.

import assert from 'node:assert/strict'
import { setTimeout as pause } from 'node:timers/promises'
import { startMixedJobs } from './mixed-jobs.js'

const [entry, directory, name] = process.argv.slice(2)
/** @type {typeof import('walrus-log')} */
const { Walrus, defineJournaledActor } = await import(entry)
const KEYS = 8
/** Leaves the other work most of the machine. */
const JOBS_PAUSE_MS = 200

/** @param {object} message */
const report = (message) => void process.send?.(message)
const orphaned = () => process.exit(1)
process.on('disconnect', orphaned)

const walrus = await Walrus.open(directory, {
  shared: true,
  writerThreadsMax: 1,
  onEvent(event) {
    if (event.type === 'owner-changed') report({ isOwner: event.isThisProcess })
  },
})
const [orders, invoices, debits, credits, due] = await Promise.all(
  ['orders', 'invoices', 'debits', 'credits', 'due'].map((topic) =>
    walrus.topic(topic, { codec: 'json', partitions: 2 }),
  ),
)
/** @type {import('walrus-log').JournaledOptions<{ add(): Promise<number> }, number, number, undefined>} */
const counter = {
  initial: 0,
  apply: (count, added) => count + added,
  commands: (_context, { persist }) => ({ add: () => persist(1, (count) => count) }),
}
const counters = await walrus.entities(defineJournaledActor(counter), { topic: 'counters', partitions: 2 })

const consumers = [orders.consumer('billing'), orders.consumer('mail')]
const consuming = Promise.all([
  consumers[0].transform(({ value }, tx) => tx.append(invoices, value)),
  // The report must have left this process before the record counts as handled.
  consumers[1].each(({ value }) => new Promise((resolve) => process.send?.({ mail: value }, resolve))),
])

const jobs = await startMixedJobs(walrus, name)

let isFinished = false
process.on('message', async (step) => {
  isFinished = true
  if (step !== 'close') return
  await Promise.all([...consumers.map((consumer) => consumer.close()), consuming, jobs.close()])
  await walrus.close()
  process.off('disconnect', orphaned).disconnect?.()
})

async function useQueues() {
  for (let round = 0; !isFinished; round++, await pause(JOBS_PAUSE_MS))
    report({ workers: await jobs.round(round), jobRounds: round + 1 })
}
const usingQueues = useQueues()

for (let round = 0; !isFinished; round++) {
  const value = `${name} ${round}`
  const key = `${name} ${round % KEYS}`
  await orders.append(value, { key })
  await walrus.transaction((tx) => {
    tx.append(debits, value)
    tx.append(credits, value)
  })
  await due.schedule(value, { afterMs: 50 })
  const { tell, ask } = counters.get(key)
  assert(tell.add())
  assert.equal(await ask.with({ timeoutMs: 120_000 }).add(), 2 * (1 + Math.floor(round / KEYS)))
  report({ rounds: round + 1 })
}
await usingQueues
report({ isFinished })
