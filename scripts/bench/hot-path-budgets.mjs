// The budget of each hot path and of each start. Budgets are absolute, so a series of small regressions eventually exceeds them.
// A change that exceeds a budget must either save the cost elsewhere, or show with `npm run bench:release` that it is no slower.

import { execFile } from 'node:child_process'
import { mkdtempSync, realpathSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { collectionCosts } from './collection-costs.mjs'
import { startCosts } from './start-costs.mjs'
import { countersEnv } from './thread-counters.mjs'

/**
 * `calls`: calls to the package's functions. `bytes`: heap allocation by unoptimized code. `lookups`: Map and Set operations.
 * `messages`: messages and wake-ups sent to other threads. `fileCalls`: reads, writes, syncs and other file system calls.
 *
 * @typedef {Record<'calls' | 'bytes' | 'promises' | 'lookups' | 'clockReads' | 'messages' | 'fileCalls', number>} Costs
 */

/** Budgets include headroom: 3 % for calls, 5 % for bytes, and less than 1 for small counts. @type {Record<string, Costs>} */
export const ONE_THREAD_BUDGETS = {
  send: { calls: 3.5, bytes: 8, promises: 0.01, lookups: 0.01, clockReads: 0.03, messages: 0.01, fileCalls: 0.01 },
  append: { calls: 34.9, bytes: 1175, promises: 2.2, lookups: 1.2, clockReads: 0.03, messages: 0.01, fileCalls: 0.02 },
  'topic-append': {
    calls: 36.9,
    bytes: 1175,
    promises: 2.2,
    lookups: 1.2,
    clockReads: 0.03,
    messages: 0.01,
    fileCalls: 0.02,
  },
  read: { calls: 16.5, bytes: 230, promises: 0.01, lookups: 0.01, clockReads: 0.01, messages: 0.01, fileCalls: 0.01 },
  each: { calls: 80, bytes: 1240, promises: 2.2, lookups: 2.3, clockReads: 0.1, messages: 0.01, fileCalls: 0.01 },
  ask: { calls: 258, bytes: 4170, promises: 3.3, lookups: 2.3, clockReads: 2.3, messages: 0.01, fileCalls: 0.02 },
  subscription: {
    calls: 450,
    bytes: 9000,
    promises: 4.3,
    lookups: 8.5,
    clockReads: 1.4,
    messages: 0.01,
    fileCalls: 0.02,
  },
}

/**
 * One operation, in all threads of all processes. `socketMessages`: writes to sockets. `threadMessages`: messages and wake-ups sent to other
 * threads. `timers`: timers that fire. `poolTasks`: tasks of the reader pool. `calls`: calls to the package's functions in the applications' main threads.
 *
 * A `job` lasts from its append to its commit, and a queue's has an id and a result. A `read` is an append that a waiting reader receives.
 * A `stage-job` passes a `transform` first. A `rest` is one second in which a stage, a consumer and a queue's worker wait beside a buffer.
 * An `ask` goes to an entity in another process, which stores an event. A `burst` is 200 appends or asks at once, or a read of
 * 5,000 stored records, and its budget is for one of them. Timing decides how many batches it makes, so messages and syncs have none.
 *
 * @type {Record<string, Record<string, number>>}
 */
export const PROCESS_BUDGETS = {
  'plain-job': { threadMessages: 12, timers: 0, syncs: 2, poolTasks: 1 },
  'shared-job': { socketMessages: 4, threadMessages: 6, timers: 0, syncs: 2, poolTasks: 0 },
  'owner-job': { socketMessages: 4, threadMessages: 6, timers: 0, syncs: 2, poolTasks: 0 },
  'owner-stage-job': { socketMessages: 6, threadMessages: 24, timers: 0, syncs: 5, poolTasks: 1 },
  'plain-rest': { threadMessages: 0, timers: 7, syncs: 0 },
  'shared-rest': { socketMessages: 8, threadMessages: 7, timers: 23, syncs: 0 },
  'queue-job': { socketMessages: 5, threadMessages: 10, syncs: 3, poolTasks: 0 },
  'shared-ask': { socketMessages: 11, threadMessages: 6, syncs: 2, poolTasks: 0 },
  'shared-ask-burst': { calls: 482 },
  'cluster-append': { socketMessages: 6, threadMessages: 2, syncs: 3, poolTasks: 0 },
  'cluster-read': { socketMessages: 8, threadMessages: 6, syncs: 3, poolTasks: 0 },
  'cluster-append-burst': { calls: 59.2 },
  'cluster-read-burst': { calls: 11.5 },
  'cluster-ask': { socketMessages: 20, threadMessages: 12, syncs: 6, poolTasks: 0 },
  'cluster-ask-burst': { calls: 482 },
}

/** These workloads share one run, and so one log. Asks come last, because the periodic work of entities would add to the others. */
const SHARED_RUNS = [
  ['shared-ask', 'shared-ask-burst'],
  ['cluster-append', 'cluster-read', 'cluster-append-burst', 'cluster-read-burst', 'cluster-ask', 'cluster-ask-burst'],
]

/**
 * A program of starts.mjs, until it has ended. `files` and `kilobytes`: the package's code, counted once for each thread that compiles it.
 * A start takes time in proportion to both. Before you raise a budget, run `npm run bench starts`, and see scripts/build/chunks.mjs.
 *
 * @type {Record<string, Record<'threads' | 'syncs' | 'files' | 'kilobytes', number>>}
 */
export const START_BUDGETS = {
  import: { threads: 0, syncs: 0, files: 5, kilobytes: 460 },
  'an actor system': { threads: 0, syncs: 0, files: 10, kilobytes: 670 },
  'the first append': { threads: 2, syncs: 13, files: 23, kilobytes: 2100 },
  'the first inline append': { threads: 1, syncs: 13, files: 29, kilobytes: 1915 },
  'the first job': { threads: 2, syncs: 20, files: 31, kilobytes: 2385 },
  'a job in each of 3 logs': { threads: 4, syncs: 61, files: 33, kilobytes: 2885 },
  "a shared log's first job": { threads: 3, syncs: 22, files: 59, kilobytes: 3795 },
  "a shared log's 15 queues": { threads: 3, syncs: 85, files: 59, kilobytes: 3795 },
  'walrus --version': { threads: 0, syncs: 0, files: 11, kilobytes: 870 },
  'walrus topics': { threads: 0, syncs: 0, files: 32, kilobytes: 2010 },
}

/**
 * The major garbage collections of all threads, in a workload of collection-workloads.mjs. One takes a second in a large application.
 *
 * @type {Record<string, Record<'collections', number>>}
 */
export const COLLECTION_BUDGETS = {
  '12 logs': { collections: 2 },
  '12 test kits': { collections: 2 },
  "6 actors' threads": { collections: 1 },
  '6 attached workers': { collections: 1 },
  'a slow read of 200 MB': { collections: 2 },
  '400 MB for each': { collections: 2 },
  '400 MB of jobs': { collections: 2 },
  '400 MB of replies': { collections: 2 },
}

/** @type {Record<string, Record<string, number>>} */
export const BUDGETS = { ...ONE_THREAD_BUDGETS, ...PROCESS_BUDGETS, ...START_BUDGETS, ...COLLECTION_BUDGETS }

/** Runs a program of this folder, and parses its output. @param {string} file @param {string[]} words @param {object} [env] */
async function outputOf(file, words, env) {
  const program = ['--no-opt', '--no-maglev', fileURLToPath(new URL(file, import.meta.url)), ...words]
  // V8 counts calls imprecisely in code from a compile cache.
  const options = { env: { ...process.env, NODE_COMPILE_CACHE: undefined, ...env } }
  const { stdout } = await promisify(execFile)(process.execPath, program, options)
  return JSON.parse(stdout)
}

/** @param {string} build @param {string[]} names @returns {Promise<Record<string, Record<string, number>>>} */
async function processCosts(build, names) {
  const directory = mkdtempSync(join(tmpdir(), 'walrus-costs-'))
  try {
    // With one core, no log and no node adds a thread under load.
    return await outputOf('./process-costs.mjs', [build, ...names], countersEnv(directory, 1, realpathSync(build)))
  } finally {
    rmSync(directory, { recursive: true, force: true, maxRetries: 20 })
  }
}

/** By build and workloads. @type {Record<string, ReturnType<typeof processCosts>>} */
const runs = {}

/** @param {string} build the root of a built tree @param {string} name @returns {Promise<Record<string, number>>} */
export async function costsOf(build, name) {
  if (name in START_BUDGETS) return startCosts(build, name)
  if (name in COLLECTION_BUDGETS) return collectionCosts(build, name)
  if (name in ONE_THREAD_BUDGETS) return outputOf('./hot-path-costs.mjs', [build, name])
  const names = SHARED_RUNS.find((shared) => shared.includes(name)) ?? [name]
  const key = [build, ...names].join()
  runs[key] ??= processCosts(build, names)
  return (await runs[key])[name]
}

/** One line for each quantity that is over its budget. @param {string} name @param {Record<string, number>} costs */
export function overBudget(name, costs) {
  return Object.entries(BUDGETS[name])
    .map(([quantity, budget]) => ({ quantity, budget, cost: costs[quantity] }))
    .filter(({ budget, cost }) => !(cost <= budget))
    .map(({ quantity, budget, cost }) => `${quantity}: ${+cost.toPrecision(4)} is over the budget of ${budget}`)
}
