// What the programs that run one build's workloads have in common. subjects.mjs starts them.

import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { readJson } from '../prepare.mjs'

/**
 * A workload sets itself up, and returns a function that measures its rate. Those of a fixed size ignore `ms`.
 *
 * @typedef {(ms: number) => Promise<number>} Measure
 * @typedef {Record<string, () => Promise<Measure>>} Workloads
 */

/** @param {string} build the root of a built tree @returns {Promise<typeof import('../../dist/index.js')>} */
export function importBuild(build) {
  // The first release had no top-level package.
  const { main = 'packages/actors/dist/index.js' } = readJson(join(build, 'package.json'))
  return import(pathToFileURL(join(build, main)).href)
}

/** Sends the workloads' names to the parent, and answers each `[name, ms]` with a rate. @param {Workloads} workloads */
export function serve(workloads) {
  /** @type {Record<string, Measure>} */
  const measures = {}
  process.on('message', async (message) => {
    const [name, ms] = /** @type {[string, number]} */ (message)
    measures[name] ??= await workloads[name]()
    process.send?.(await measures[name](ms))
  })
  // The parent has ended without stopping this process.
  process.on('disconnect', () => process.exit(1))
  process.send?.(Object.keys(workloads))
}

/** Operations per millisecond. @param {() => Promise<number>} run resolves to the number of operations performed */
export async function rateOf(run) {
  const startMs = performance.now()
  return (await run()) / (performance.now() - startMs)
}

/**
 * Each client makes sequential calls.
 *
 * @param {number} clients
 * @param {(client: number, calls: number) => Promise<unknown>} call
 * @returns {Measure}
 */
export const awaited = (clients, call) => (ms) =>
  rateOf(async () => {
    const endMs = performance.now() + ms
    let calls = 0
    const run = async (/** @type {number} */ client) => {
      for (; performance.now() < endMs; calls++) await call(client, calls)
    }
    await Promise.all(Array.from({ length: clients }, (_, client) => run(client)))
    return calls
  })

/** @param {import('../../dist/index.js').Topic<number>} topic @param {number} records @param {number} keys */
export async function fill(topic, records, keys) {
  const producer = topic.producer()
  for (let n = 0; n < records; n++) while (!producer.send(n, { key: `k${n % keys}` })) await producer.ready()
  await producer.close()
  return topic
}

/** Waits until a subscription has handled this many records, stops it, and returns its rate. @param {import('../../dist/index.js').Subscription} subscription @param {number} records */
export async function rateOfSubscription(subscription, records) {
  const rate = await rateOf(async () => {
    while (subscription.stats().handled < records) await pause(5)
    return records
  })
  await subscription.stop()
  return rate
}
