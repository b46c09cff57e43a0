// Counts the per-operation cost of a hot path in one build, and prints it as JSON: `node hot-path-costs.mjs BUILD WORKLOAD`.
//
// No count depends on the machine's speed. This thread writes the log, so batch boundaries are deterministic. The monotonic clock advances
// by a fixed step on each read. hot-path-budgets.mjs disables the optimizing compilers, which would eliminate allocations.

import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import timers from 'node:timers'
import { pathToFileURL } from 'node:url'
import { GCProfiler, getHeapSpaceStatistics, promiseHooks } from 'node:v8'
import { MessagePort } from 'node:worker_threads'
import { startCountingCalls } from './call-counter.mjs'

const OPERATIONS = 20_000
const KEYS = 1_000
const CALLERS = 500
const VALUE = new Uint8Array(100)
const CLOCK_STEP_MS = 0.005
/** Timers with at least this delay are disabled. They do periodic work, such as publishing statistics, and would fire only on slow machines. */
const PERIODIC_MS = 100
const NEVER_MS = 2 ** 30

const [build, name] = process.argv.slice(2)
const buildUrl = pathToFileURL(fs.realpathSync(build)).href
const directory = fs.mkdtempSync(join(tmpdir(), 'walrus-costs-'))
process.on('exit', () => fs.rmSync(directory, { recursive: true, force: true }))

let clockMs = performance.now()
performance.now = () => {
  counts.clockReads++
  clockMs += CLOCK_STEP_MS
  return clockMs
}

const counts = { promises: 0, lookups: 0, clockReads: 0, messages: 0, fileCalls: 0 }

/** @param {any} owner @param {string} method @param {keyof typeof counts} count */
function countCalls(owner, method, count) {
  owner[method] = new Proxy(owner[method], {
    apply(target, self, args) {
      counts[count]++
      return Reflect.apply(target, self, args)
    },
  })
}

countCalls(MessagePort.prototype, 'postMessage', 'messages')
countCalls(Atomics, 'notify', 'messages')
for (const [method, value] of Object.entries(fs))
  if (typeof value === 'function' && method.endsWith('Sync')) countCalls(fs, method, 'fileCalls')
for (const method of ['setTimeout', 'setInterval']) {
  const start = Reflect.get(timers, method)
  /** @param {Function} call @param {number} ms @param {unknown[]} args */
  const unlessPeriodic = (call, ms, ...args) => start(call, ms >= PERIODIC_MS ? NEVER_MS : ms, ...args)
  Reflect.set(timers, method, unlessPeriodic)
}
syncBuiltinESMExports()

const takeCalls = await startCountingCalls(buildUrl)

/** @type {typeof import('../../dist/index.js')} */
const { Walrus, defineJournaledActor } = await import(`${buildUrl}/dist/index.js`)
// A thread polls for as long as it waits, so those calls would count the machine's load.
const walrus = await Walrus.open(directory, { writers: 'inline', actors: { polling: false } })

/** @param {(operation: number) => Promise<unknown>} call */
const awaited = (call) => async () => {
  let started = 0
  const run = async () => {
    while (started < OPERATIONS) await call(started++)
  }
  await Promise.all(Array.from({ length: CALLERS }, run))
}

const source = await walrus.topic('source', { codec: 'json' })
async function fill() {
  const producer = source.producer()
  for (let n = 0; n < OPERATIONS; n++) while (!producer.send(n, { key: `k${n % KEYS}` })) await producer.ready()
  await producer.close()
}

let onApplied = () => {}
/** @type {import('../../dist/index.js').JournaledOptions<{ add(): Promise<number>, onRecords(): Promise<void> }, number, number, undefined>} */
const counter = {
  initial: 0,
  apply(count, added) {
    onApplied()
    return count + added
  },
  commands: (_context, { persist }) => ({ add: () => persist(1, (count) => count), onRecords: () => persist(1) }),
}
const openCounters = () => walrus.entities(defineJournaledActor(counter), { topic: 'counters', partitions: 1 })
let groups = 0

/**
 * Each sets up its workload, and returns a function that performs `OPERATIONS` operations.
 *
 * @type {Record<string, () => Promise<() => Promise<unknown>>>}
 */
const workloads = {
  async send() {
    const producer = (await walrus.topic('sink')).producer()
    return async () => {
      for (let n = 0; n < OPERATIONS; n++) while (!producer.send(VALUE)) await producer.ready()
      await producer.flush()
    }
  },
  async append() {
    const producer = (await walrus.topic('sink')).producer()
    return awaited(() => producer.append(VALUE))
  },
  async 'topic-append'() {
    const sink = await walrus.topic('sink')
    return awaited(() => sink.append(VALUE))
  },
  async read() {
    await fill()
    return async () => {
      for await (const batch of source.read({ readAhead: false })) for (const record of batch) void record.value
    }
  },
  async each() {
    await fill()
    const options = { follow: false, checkpoint: { every: 10_000 } }
    return () => source.consumer(`group-${groups++}`, options).each(async () => {}, { parallel: 32 })
  },
  async ask() {
    const counters = await openCounters()
    return awaited((operation) => counters.get(`k${operation % KEYS}`).ask.add())
  },
  async subscription() {
    await fill()
    const counters = await openCounters()
    return async () => {
      // Wait for a callback instead of polling the statistics, which would add to the counts, especially on a slow disk.
      const delivered = new Promise((resolve) => {
        let left = OPERATIONS
        onApplied = () => --left === 0 && resolve(undefined)
      })
      const subscription = await walrus.subscribe(source, counters, { group: `group-${groups++}` })
      await delivered
      await subscription.stop()
    }
  },
}

/** Unoptimized code allocates only in these spaces. The others also hold compiled code, and report usage in steps of up to a page. */
const YOUNG_SPACES = ['new_space', 'new_large_object_space']

/** @param {{ spaceName: string, spaceUsedSize: number }[]} spaces */
const youngBytes = (spaces) =>
  spaces.reduce((sum, { spaceName, spaceUsedSize }) => sum + (YOUNG_SPACES.includes(spaceName) ? spaceUsedSize : 0), 0)

const youngBytesNow = () =>
  youngBytes(
    getHeapSpaceStatistics().map((space) => ({ spaceName: space.space_name, spaceUsedSize: space.space_used_size })),
  )

/** The bytes allocated in the young generation during `run`, summed across collections. @param {() => Promise<unknown>} run */
async function allocatedBytes(run) {
  const profiler = new GCProfiler()
  profiler.start()
  let bytes = -youngBytesNow()
  await run()
  bytes += youngBytesNow()
  for (const { beforeGC, afterGC } of profiler.stop().statistics)
    bytes += youngBytes(beforeGC.heapSpaceStatistics) - youngBytes(afterGC.heapSpaceStatistics)
  return bytes
}

const run = await workloads[name]()
// The first run loads code, and activates the entities.
await run()
await takeCalls()
const bytes = await allocatedBytes(run)
const calls = await takeCalls()
// Install these counters last, because they allocate memory themselves.
for (const method of ['get', 'has', 'set', 'delete']) countCalls(Map.prototype, method, 'lookups')
for (const method of ['has', 'add', 'delete']) countCalls(Set.prototype, method, 'lookups')
countCalls(Date, 'now', 'clockReads')
const stopCounting = promiseHooks.onInit(() => counts.promises++)
// A race decides in which run the write-ahead log is created. That happens once, and takes hundreds of calls, so such a run is repeated.
const hasWal = () => fs.existsSync(join(walrus.directory, '.wal'))
for (let hadWal; hadWal !== hasWal();) {
  hadWal = hasWal()
  Object.assign(counts, { promises: 0, lookups: 0, clockReads: 0, messages: 0, fileCalls: 0 })
  await run()
}
stopCounting()
const costs = Object.entries({ calls, bytes, ...counts }).map(([quantity, sum]) => [quantity, sum / OPERATIONS])
process.stdout.write(JSON.stringify(Object.fromEntries(costs)))
await walrus.close()
