// Runs the workload as a child process, on one host, on a shared log or as the client of a cluster. Exits with 1 at the first fault.

import { setTimeout as pause } from 'node:timers/promises'
import { LANE_FREE, LANE_STATE_AT, LANES_MAX, laneAt } from '@walrus-log/actors/internal/runtime/memory/layout.js'
import { Cluster, listenKafka, Walrus } from 'walrus-log'
import { answerParent, probe } from './probe.js'
import { openWorkload } from './workload.js'

/** @type {{ directory: string, addresses: string[], kafka?: string, shared?: boolean, paddingBytes: number, durability?: 'os' }} */
const { directory, addresses, kafka, shared, paddingBytes, durability } = JSON.parse(process.argv[2])

/** This timeout only guards against hangs. */
const WAIT_MS_MAX = 120_000

/** @param {unknown} error @returns {never} */
function fail(error) {
  console.error(error)
  process.exit(1)
}

const walrus = await (addresses.length > 0
  ? Cluster.connect(addresses, { timeoutMs: WAIT_MS_MAX })
  : Walrus.open(directory, { durability, shared }))
const { operations, missing, acknowledged } = await openWorkload(walrus, {
  addresses,
  kafkaAddress: async () => kafka ?? (await listenKafka(walrus, { port: 0 })).address,
  paddingBytes,
  onFault: fail,
})
const { words } = /** @type {any} */ (await walrus.topic('events')).parts.client.memory

/** How often each operation has been started. */
const rounds = Object.fromEntries(Object.keys(operations).map((name) => [name, 0]))
/** @param {string} name */
const run = (name) => operations[name](rounds[name]++)
/** @type {Promise<void>[]} */
let loops = []
let isRunning = false

async function untilComplete() {
  const endMs = performance.now() + WAIT_MS_MAX
  for (let what = await missing(); what !== undefined; what = await missing()) {
    if (performance.now() > endMs) fail(what)
    await pause(50)
  }
  return { acknowledged: acknowledged(), rounds }
}

answerParent({
  operations: () => Object.keys(operations),
  /** @param {import('./probe.js').ProbeOptions} options */
  async probe(options) {
    const usage = await probe(options)
    let lanes = 0
    for (let lane = 0; lane < LANES_MAX; lane++) if (words[laneAt(lane) + LANE_STATE_AT] !== LANE_FREE) lanes++
    return { ...usage, lanes }
  },
  /** @param {{ name: string, times: number, parallel: number }} request */
  async repeat({ name, times, parallel }) {
    const end = rounds[name] + times
    const loop = async () => {
      while (rounds[name] < end) await run(name)
    }
    await Promise.all(Array.from({ length: parallel }, loop))
    return untilComplete()
  },
  /** Runs each operation at its interval, or as fast as it can if it takes longer. @param {Record<string, number>} intervalsMs */
  start(intervalsMs) {
    isRunning = true
    const names = Object.keys(operations).filter((name) => name in intervalsMs)
    loops = names.map(async (name) => {
      while (isRunning) await Promise.all([run(name), pause(intervalsMs[name])])
    })
  },
  async stop() {
    isRunning = false
    await Promise.all(loops)
    return untilComplete()
  },
})
process.send?.({ isReady: true })
