// Counts what one operation costs all threads of all processes, and prints it as JSON by workload. hot-path-budgets.mjs runs it,
// with the counters preloaded: `node process-costs.mjs BUILD WORKLOAD...`.
//
// The workloads of one run share a log. With `cluster-` in their names it is a cluster of three nodes, with `plain-` a plain log,
// and otherwise a shared log. A child process owns that log, except with `owner-`. The child also runs the entities, and this process performs the operations.
// Each operation starts when the log is quiet, so it wakes every thread on its way, and shares no message, sync or commit with another.

import { fork } from 'node:child_process'
import { once } from 'node:events'
import fs from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { startCountingCalls } from './call-counter.mjs'
import { overBudget, PROCESS_BUDGETS } from './hot-path-budgets.mjs'
import { startNodes } from './start-nodes.mjs'
import { readCounts } from './thread-counters.mjs'

const PARTITIONS = 4
/** These operations open the partitions and start the threads. */
const WARM_UP_OPERATIONS = 2 * PARTITIONS
const BURST_CALLS = 200
const BURST_RECORDS = 5000
/** Longer than a consumer may put off its commit. */
const QUIET_MS = 15
/** A cluster's spare replica is sent batches at most this often (`SPARE_MS`). After this pause, every append reaches all replicas at once. */
const PAUSE_MS = 50
/**
 * Heartbeats and other periodic work add to some operations, and to more of them on a slow machine. So the count of this rank from the
 * lowest is reported. Further operations could only lower it, so a workload ends once it is within its budget.
 */
const RANK = 6
const OPERATIONS_MIN = 2 * RANK
const JOBS_MAX = 20
/** On a busy machine, periodic work of the nodes or the entities' group adds to five of six asks. */
const OPERATIONS_MAX = 200

/** A log at rest is watched for this long, and again if it is over its budget. */
const REST_MS = 2000
const RESTS_MAX = 4

const [buildPath, ...names] = process.argv.slice(2)
const build = fs.realpathSync(buildPath)
const isCluster = names[0].startsWith('cluster-')
const isPlain = names[0].startsWith('plain-')
const isChild = process.send !== undefined
const directory = process.env['COUNTERS_DIRECTORY'] ?? ''
const takeCalls = names.some((name) => name.endsWith('-burst'))
  ? await startCountingCalls(pathToFileURL(build).href)
  : undefined

/** @type {typeof import('../../dist/index.js')} */
const { Cluster, Walrus, defineJournaledActor } = await import(pathToFileURL(join(build, 'dist/index.js')).href)

function open() {
  const nodes = process.env['COSTS_NODES']
  return nodes ? Cluster.connect(nodes.split(',')) : Walrus.open(join(directory, 'log'), { shared: !isPlain })
}

/** @typedef {Awaited<ReturnType<typeof open>>} Log */
/**
 * A burst has a `size`: the number of appends, records or asks in one operation.
 *
 * @typedef {{ perform(operation: number): Promise<unknown>, stop?(): Promise<unknown>, size?: number }} Workload
 */

/** An entity answers with the id of its process. @param {Log} walrus */
function openCounters(walrus) {
  /** @type {import('../../dist/index.js').JournaledOptions<{ add(): Promise<number> }, number, number, undefined>} */
  const counter = {
    initial: 0,
    apply: (count, added) => count + added,
    commands: (_context, { persist }) => ({ add: () => persist(1, () => process.pid) }),
  }
  return walrus.entities(defineJournaledActor(counter), { topic: 'counters', partitions: 1 })
}

/** The child: it opens the log, and answers each request. */
async function serve() {
  const walrus = await open()
  process.on('message', async (request) => {
    process.send?.(await (request === 'calls' ? takeCalls?.() : (await openCounters(walrus)).get('k0').ask.add()))
  })
  process.on('disconnect', () => process.exit())
  process.send?.(0)
}

/** @param {import('node:child_process').ChildProcess} child */
const killAtExit = (child) => process.prependListener('exit', () => child.kill('SIGKILL'))

async function startChild() {
  const child = fork(new URL(import.meta.url), [build, ...names])
  killAtExit(child)
  child.on('exit', () => {
    throw new Error('the child process has exited')
  })
  await once(child, 'message')
  /** @param {'calls' | 'entities'} request @returns {Promise<number>} */
  return async (request) => {
    child.send(request)
    return (await once(child, 'message'))[0]
  }
}

let onHandled = () => {}
/** @param {Promise<unknown>} added */
const handled = (added) => Promise.all([added, new Promise((resolve) => (onHandled = () => resolve(undefined)))])

/** @type {Awaited<ReturnType<typeof startChild>> | undefined} */
let askChild
/** @type {ReturnType<typeof openCounters> | undefined} */
let counters

/** @param {Log} walrus @param {number} count the asks of one operation, each to its own entity @returns {Promise<Workload>} */
async function asks(walrus, count) {
  // The child opens the entities first, and so keeps their only partition.
  counters ??= askChild?.('entities').then(() => openCounters(walrus))
  const entities = await counters
  const ask = async (/** @type {unknown} */ _, /** @type {number} */ key) => {
    if ((await entities?.get(`k${key}`).ask.add()) === process.pid) throw new Error('the entity runs in this process')
  }
  return { perform: () => Promise.all(Array.from({ length: count }, ask)), size: count }
}

/** By a name without its `plain-`, `shared-`, `owner-` or `cluster-`. @type {Record<string, (walrus: Log) => Promise<Workload>>} */
const workloads = {
  async job(walrus) {
    const topic = await walrus.topic('jobs', { codec: 'json', partitions: PARTITIONS })
    const consumer = topic.consumer('workers')
    const ended = consumer.each(() => onHandled(), { parallel: 100 })
    return { perform: (job) => handled(topic.append({ job })), stop: () => Promise.all([consumer.close(), ended]) }
  },
  async 'stage-job'(walrus) {
    const [input, output] = await Promise.all(
      ['input', 'output'].map((name) => walrus.topic(name, { codec: 'json', partitions: PARTITIONS })),
    )
    const consumers = [input.consumer('stage'), output.consumer('last')]
    const ended = [
      consumers[0].transform(({ value }, transaction) => void transaction.append(output, value)),
      consumers[1].each(() => onHandled()),
    ]
    const stop = () => Promise.all([...consumers.map((consumer) => consumer.close()), ...ended])
    return { perform: (job) => handled(input.append({ job })), stop }
  },
  async 'queue-job'(walrus) {
    const queue = await walrus.queue('queue')
    const worker = queue.work(
      ({ job }) => {
        onHandled()
        return job
      },
      { parallel: 100 },
    )
    return { perform: (job) => handled(queue.add({ job }, { id: `${job}` })), stop: () => worker.close() }
  },
  async append(walrus) {
    const topic = await walrus.topic('records', { codec: 'json', partitions: 1 })
    return { perform: (record) => topic.append(record) }
  },
  async read(walrus) {
    const topic = await walrus.topic('followed', { codec: 'json', partitions: 1 })
    const batches = topic.read({ follow: true })[Symbol.asyncIterator]()
    return {
      perform: (record) => Promise.all([batches.next(), topic.append(record)]),
      stop: async () => batches.return?.(),
    }
  },
  ask: (walrus) => asks(walrus, 1),
  async 'append-burst'(walrus) {
    const topic = await walrus.topic('bursts', { codec: 'json', partitions: 1 })
    const perform = () => Promise.all(Array.from({ length: BURST_CALLS }, (_, record) => topic.append(record)))
    return { perform, size: BURST_CALLS }
  },
  async 'read-burst'(walrus) {
    const topic = await walrus.topic('stored', { codec: 'json', partitions: 1 })
    await topic.appendBatch(Array.from({ length: BURST_RECORDS }, (_, value) => value))
    async function perform() {
      for await (const batch of topic.read()) for (const record of batch) void record.value
    }
    return { perform, size: BURST_RECORDS }
  },
  'ask-burst': (walrus) => asks(walrus, BURST_CALLS),
}

/** Returns the counts once they have stopped rising. */
async function countsWhenQuiet() {
  for (let last = ''; ; await sleep(QUIET_MS)) {
    const counts = readCounts(directory)
    if (JSON.stringify(counts) === last) return counts
    last = JSON.stringify(counts)
  }
}

/** @param {Log} walrus @param {string} name */
async function measure(walrus, name) {
  const { perform, stop, size = 1 } = await workloads[name.replace(/^(plain|shared|owner|cluster)-/, '')](walrus)
  let operations = 0
  async function countOne() {
    const before = readCounts(directory)
    await perform(operations++)
    const counts = await countsWhenQuiet()
    for (const quantity in counts) counts[quantity] -= before[quantity]
    if (name.endsWith('-burst'))
      counts['calls'] = (Number(await takeCalls?.()) + Number(await askChild?.('calls'))) / size
    return counts
  }
  while (operations < WARM_UP_OPERATIONS) await countOne()

  /** @type {Record<string, number>[]} */
  const samples = []
  /** @param {string} quantity */
  const ranked = (quantity) => samples.map((counts) => counts[quantity]).sort((left, right) => left - right)[RANK - 1]
  const costs = () =>
    Object.fromEntries(Object.keys(PROCESS_BUDGETS[name]).map((quantity) => [quantity, ranked(quantity)]))
  const samplesMax = name.endsWith('-job') ? JOBS_MAX : OPERATIONS_MAX
  while (samples.length < OPERATIONS_MIN || (samples.length < samplesMax && overBudget(name, costs()).length > 0)) {
    if (isCluster) await sleep(PAUSE_MS)
    samples.push(await countOne())
  }
  await stop?.()
  return costs()
}

/** What a second costs while a stage, a consumer and a queue's worker wait, beside a buffer. @param {Log} walrus @param {string} name */
async function measureRest(walrus, name) {
  await walrus.topic('buffer', { bufferBytes: 2 ** 24 })
  for (const kind of ['stage-job', 'queue-job']) await (await workloads[kind](walrus)).perform(0)
  for (let rests = 1; ; rests++) {
    await sleep(REST_MS / 2)
    const [before, startMs] = [readCounts(directory), performance.now()]
    await sleep(REST_MS)
    const [counts, seconds] = [readCounts(directory), (performance.now() - startMs) / 1000]
    const quantities = Object.keys(PROCESS_BUDGETS[name])
    const costs = Object.fromEntries(
      quantities.map((quantity) => [quantity, (counts[quantity] - before[quantity]) / seconds]),
    )
    if (rests === RESTS_MAX || overBudget(name, costs).length === 0) return costs
  }
}

if (isChild) await serve()
else {
  // Only an orderly exit kills the other processes.
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1))
  if (isCluster)
    process.env['COSTS_NODES'] = await startNodes(join(build, 'dist/command/main.js'), directory, killAtExit)
  if (!isPlain && !names[0].startsWith('owner-')) askChild = await startChild()
  const walrus = await open()
  /** @type {Record<string, unknown>} */
  const costs = {}
  for (const name of names) costs[name] = await (name.endsWith('-rest') ? measureRest : measure)(walrus, name)
  process.stdout.write(JSON.stringify(costs), () => process.exit())
}
