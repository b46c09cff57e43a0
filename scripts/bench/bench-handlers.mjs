// Measures what child processes cost a stage, and what batches gain a queue and an entity: `npm run bench handlers`.

import fs from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { readOptions, refuse } from '../options.mjs'
import { prepare, root } from '../prepare.mjs'
import { printRow, summaryOf } from './rows.mjs'
import { importBuild, rateOf } from './workload-parts.mjs'

const STAGE = new URL('./handler-stage.mjs', import.meta.url)
const INPUT = { text: 'x'.repeat(100) }
const BATCH = 100
/** The records of a round. Each kind then takes about as long. */
const SINGLE_RECORDS = 10_000
const BATCHED_RECORDS = 100_000
const JOB_MS = 5
const JOBS_PARALLEL = 4
const JOB_CALLS = 400
const ENTITY_RECORDS = 1000
/** Linux reports a process's CPU time in hundredths of a second. */
const TICK_US = 10_000
const PARTS = ['processes', 'jobs', 'entity']

const { values } = readOptions(
  "Prints a stage's CPU time per record on a thread, in a child process, and with tinypool's forked processes; the rate of workBatch and of work; and the syncs for one busy entity. Needs Linux.",
  {
    rounds: { type: 'number', default: '7', help: 'number of runs per workload' },
    only: { type: 'string', default: PARTS.join(), help: 'the parts to run, separated by commas' },
  },
)
const parts = String(values.only).split(',')
if (Number(values.rounds) === 0) refuse('--rounds must be at least 1')
if (!parts.every((part) => PARTS.includes(part))) refuse(`--only takes some of ${PARTS.join(', ')}`)
if (process.platform !== 'linux')
  refuse('This benchmark reads the CPU time of child processes from /proc, and so needs Linux')
await prepare()

const { Walrus, defineJournaledActor } = await importBuild(root)
using directory = fs.mkdtempDisposableSync(join(tmpdir(), 'walrus-bench-handlers-'))
await using walrus = await Walrus.open(directory.path)

/** The CPU time of this process and its running children, with all their threads, in microseconds. */
function cpuUs() {
  const { user, system } = process.cpuUsage()
  let total = user + system
  for (const pid of fs.readdirSync('/proc').filter(Number)) {
    try {
      const fields = fs.readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ').at(-1)?.split(' ').map(Number) ?? []
      if (fields[1] === process.pid) total += (fields[11] + fields[12]) * TICK_US
    } catch {
      // The process has ended.
    }
  }
  return total
}

/** Runs the workloads in turns, after a round that lets V8 compile them. @param {Record<string, () => Promise<number>>} workloads */
async function interleaved(workloads) {
  const figures = Object.fromEntries(Object.keys(workloads).map((name) => [name, /** @type {number[]} */ ([])]))
  for (let round = 0; round <= Number(values.rounds); round++)
    for (const [name, run] of Object.entries(workloads)) {
      const figure = await run()
      if (round > 0) figures[name].push(figure)
    }
  return figures
}

/** @param {Record<string, number[]>} figures @param {number} digits @param {Record<string, string>} baselines by workload */
function printFigures(figures, digits, baselines) {
  for (const [name, ofRounds] of Object.entries(figures)) {
    const ratios = figures[baselines[name]]?.map((baseline, round) => ofRounds[round] / baseline)
    printRow(name, summaryOf(ofRounds, digits), ratios ? `${summaryOf(ratios, 2)} of ${baselines[name]}` : '')
  }
}

/** Installs tinypool like the other peers, outside the workspace. */
async function openPool() {
  const { SetUpTools } = await import(pathToFileURL(join(root, 'bench/dist/peers/set-up/tools.js')).href)
  const tools = new SetUpTools((/** @type {string} */ line) => process.stderr.write(`${line}\n`))
  const install = (/** @type {string} */ cwd) => tools.run('npm', ['ci', '--no-audit', '--no-fund'], { cwd })
  const { Tinypool } = createRequire(join(await tools.prepared('pools', install), 'package.json'))('tinypool')
  return new Tinypool({ filename: STAGE.href, name: 'measure', runtime: 'child_process', minThreads: 1, maxThreads: 1 })
}

/** Each stage has one thread or process, stays open between its rounds, and works off a backlog. */
async function measureProcesses() {
  const out = await walrus.topic('out', { codec: 'json' })
  const pool = await openPool()
  /** @type {import('../../dist/index.js').Consumer<unknown>[]} */
  const consumers = []
  /** @param {number} records @param {(consumer: (typeof consumers)[number]) => Promise<void>} start */
  async function stage(records, start) {
    const topic = await walrus.topic(`in-${consumers.length}`, { codec: 'json' })
    const consumer = topic.consumer('stage')
    consumers.push(consumer)
    void start(consumer)
    await consumer.ready()
    return async () => {
      consumer.pause()
      for (let filled = 0; filled < records; filled += BATCH)
        await topic.appendBatch(Array(BATCH).fill(INPUT), { durability: 'os' })
      const [startUs, stored] = [cpuUs(), out.offsets()[0].next]
      consumer.resume()
      await topic.caughtUp('stage')
      const usedUs = cpuUs() - startUs
      while (out.offsets()[0].next < stored + records) await sleep(10)
      return usedUs / records
    }
  }
  const figures = await interleaved({
    'thread, single': await stage(BATCHED_RECORDS, (consumer) => consumer.transform(STAGE, { threads: 1 })),
    'tinypool, single': await stage(SINGLE_RECORDS, (consumer) =>
      consumer.transform(async ({ value }, transaction) => transaction.append(out, await pool.run(value))),
    ),
    'process, single': await stage(SINGLE_RECORDS, (consumer) => consumer.transform(STAGE, { isolation: 'process' })),
    'thread, batches': await stage(BATCHED_RECORDS, (consumer) =>
      consumer.transformBatch(STAGE, { threads: 1, recordsMax: BATCH }),
    ),
    'process, batches': await stage(BATCHED_RECORDS, (consumer) =>
      consumer.transformBatch(STAGE, { isolation: 'process', recordsMax: BATCH }),
    ),
  })
  await Promise.all([pool.destroy(), ...consumers.map((consumer) => consumer.close())])
  printRow('stage', 'CPU µs per record')
  printFigures(figures, 1, { 'process, single': 'tinypool, single', 'process, batches': 'thread, batches' })
}

/** A call takes as long for a batch as for one job, as a round trip to a database does. */
async function measureJobs() {
  const queue = await walrus.queue('jobs')
  /** @param {number} jobs @param {() => import('../../dist/index.js').QueueWorker} work */
  const backlog = (jobs, work) => async () => {
    for (let added = 0; added < jobs; added += JOB_CALLS) await queue.addAll(Array(JOB_CALLS).fill({ input: INPUT }))
    const perMs = await rateOf(async () => {
      await using _worker = work()
      for (let counts = await queue.counts(); counts.waiting + counts.running > 0; counts = await queue.counts())
        await sleep(JOB_MS)
      return jobs
    })
    return 1000 * perMs
  }
  const call = () => sleep(JOB_MS, undefined)
  const figures = await interleaved({
    work: backlog(JOB_CALLS, () => queue.work(call, { parallel: JOBS_PARALLEL })),
    workBatch: backlog(JOB_CALLS * BATCH, () => queue.workBatch(call, { parallel: JOBS_PARALLEL, jobsMax: BATCH })),
  })
  printRow(`${JOBS_PARALLEL} calls of ${JOB_MS} ms`, 'jobs per second')
  printFigures(figures, 0, { workBatch: 'work' })
}

async function measureEntity() {
  /** @type {import('../../dist/index.js').JournaledOptions<{ onRecords(records: unknown[]): Promise<void> }, number, number, undefined>} */
  const counter = {
    initial: 0,
    apply: (count, added) => count + added,
    commands: (_context, { persist }) => ({ onRecords: (records) => persist(records.length) }),
  }
  const counters = await walrus.entities(defineJournaledActor(counter), { topic: 'counters' })
  let topics = 0
  /** @param {{ recordsMax?: number }} options */
  const syncs = (options) => async () => {
    const topic = await walrus.topic(`busy-${topics++}`, { codec: 'json' })
    await topic.appendBatch(Array(ENTITY_RECORDS).fill(INPUT), { key: 'busy' })
    const before = walrus.stats().syncs
    await using _subscription = await walrus.subscribe(topic, counters, { group: 'counters', ...options })
    await topic.caughtUp('counters')
    return walrus.stats().syncs - before
  }
  const figures = await interleaved({
    'one record a call': syncs({}),
    [`recordsMax: ${BATCH}`]: syncs({ recordsMax: BATCH }),
  })
  printRow(`${ENTITY_RECORDS} records, one entity`, 'syncs')
  printFigures(figures, 0, {})
}

if (parts.includes('processes')) await measureProcesses()
if (parts.includes('jobs')) await measureJobs()
if (parts.includes('entity')) await measureEntity()
