// One build's asks across processes, for bench-asks.mjs and bench-release.mjs: `node ask-workloads.mjs BUILD DIRECTORY [NODES]`.
// Each process runs its share of the entities. This is also the entities' module.

import { isMainThread } from 'node:worker_threads'
import { awaited, fill, importBuild, rateOfSubscription, serve } from './workload-parts.mjs'

const KEYS = 100
const SUBSCRIBED = 10_000

const [build, directory, nodes] = process.argv.slice(2)
if (isMainThread) process.env['ASKS_BUILD'] = build
const { Cluster, Walrus, defineJournaledActor } = await importBuild(String(process.env['ASKS_BUILD']))

/** @type {import('../../dist/index.js').JournaledOptions<{ add(): Promise<number>, total(): number, onRecords(): Promise<void> }, number, number, undefined>} */
const counter = {
  initial: 0,
  apply: (count, added) => count + added,
  commands: (_context, { state, persist }) => ({
    add: () => persist(1, (count) => count),
    total: () => state(),
    onRecords: () => persist(1),
  }),
}
export default defineJournaledActor(counter)

/** Returns undefined in a release that has no client of a cluster, or no shared logs. */
async function open() {
  if (nodes) return Cluster?.connect(nodes.split(','))
  return Walrus.open(directory, { shared: true }).catch((error) => {
    if (error.code !== 'INVALID_ARGUMENT' || !error.message.includes('shared')) throw error
  })
}

async function openWorkloads() {
  const walrus = await open()
  if (!walrus) return {}
  /** @type {import('../../dist/index.js').Entities<{ add(): Promise<number>, total(): number }>} */
  const counters = await walrus.entities(new URL(import.meta.url), { topic: 'counters', threads: 1 })
  const producer = (await walrus.topic('plain')).producer()
  const payments = await walrus.topic('payments', { codec: 'json' })
  const value = new Uint8Array(30)
  let turn = 0
  let ids = 0
  /** @type {Record<string, (key: string) => Promise<unknown>>} */
  const calls = {
    append: () => producer.append(value),
    write: (key) => counters.get(key).ask.add(),
    read: (key) => counters.get(key).ask.total(),
    id: (key) =>
      counters
        .get(key)
        .ask.with({ id: `${process.pid} ${ids++}` })
        .add(),
  }
  /** @type {import('./workload-parts.mjs').Workloads} */
  const workloads = {}
  // Many callers have a key each. A single one takes the keys in turn.
  for (const callers of [KEYS, 1])
    for (const [name, call] of Object.entries(calls))
      workloads[`${name}-${callers}`] = async () =>
        awaited(callers, (caller) => call(`k${callers === KEYS ? caller : turn++ % KEYS}`))
  workloads['subscription'] = async () => async () => {
    await fill(payments, SUBSCRIBED, KEYS)
    return rateOfSubscription(await walrus.subscribe(payments, counters, { group: 'counters' }), SUBSCRIBED)
  }
  return workloads
}

// The entities' threads wait for this module, so it must not wait for them.
if (isMainThread) void openWorkloads().then(serve)
