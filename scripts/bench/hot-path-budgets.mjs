// The per-operation budget of each hot path. Budgets are absolute, so a series of small regressions eventually exceeds them.
// A change that exceeds a budget must either save the cost elsewhere, or show with `npm run bench:release` that it is no slower.

import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'

/**
 * `calls`: calls to the package's functions. `bytes`: heap allocation by unoptimized code. `lookups`: Map and Set operations.
 * `messages`: messages and wake-ups sent to other threads. `fileCalls`: reads, writes, syncs and other file system calls.
 *
 * @typedef {Record<'calls' | 'bytes' | 'promises' | 'lookups' | 'clockReads' | 'messages' | 'fileCalls', number>} Costs
 */

/** Budgets include headroom: 3 % for calls, 5 % for bytes, and less than 1 for small counts. @type {Record<string, Costs>} */
export const ONE_THREAD_BUDGETS = {
  send: { calls: 3.5, bytes: 8, promises: 0.01, lookups: 0.01, clockReads: 0.03, messages: 0.01, fileCalls: 0.01 },
  append: { calls: 46.1, bytes: 1400, promises: 2.2, lookups: 1.2, clockReads: 0.03, messages: 0.01, fileCalls: 0.02 },
  'topic-append': {
    calls: 48.1,
    bytes: 1400,
    promises: 2.2,
    lookups: 1.2,
    clockReads: 0.03,
    messages: 0.01,
    fileCalls: 0.02,
  },
  read: { calls: 16.5, bytes: 230, promises: 0.01, lookups: 0.01, clockReads: 0.01, messages: 0.01, fileCalls: 0.01 },
  each: { calls: 80, bytes: 1240, promises: 2.2, lookups: 2.3, clockReads: 0.1, messages: 0.01, fileCalls: 0.01 },
  ask: { calls: 252, bytes: 4170, promises: 3.3, lookups: 2.3, clockReads: 2.3, messages: 0.01, fileCalls: 0.02 },
  subscription: {
    calls: 453,
    bytes: 9000,
    promises: 4.3,
    lookups: 8.5,
    clockReads: 1.4,
    messages: 0.01,
    fileCalls: 0.02,
  },
}

/**
 * One job in a shared log, from its append to its commit, in all threads of all processes. `socketMessages`: writes to sockets.
 * `threadMessages`: messages and wake-ups sent to other threads. `poolTasks`: tasks of the reader pool.
 *
 * @type {Record<string, Record<'socketMessages' | 'threadMessages' | 'syncs' | 'poolTasks', number>>}
 */
export const SHARED_LOG_BUDGETS = {
  'shared-job': { socketMessages: 4, threadMessages: 6, syncs: 2, poolTasks: 0 },
  'owner-job': { socketMessages: 4, threadMessages: 6, syncs: 2, poolTasks: 0 },
  'queue-job': { socketMessages: 5, threadMessages: 10, syncs: 3, poolTasks: 0 },
}

/** @type {Record<string, Record<string, number>>} */
export const BUDGETS = { ...ONE_THREAD_BUDGETS, ...SHARED_LOG_BUDGETS }

/** @param {string} build the root of a built tree @param {string} name @returns {Promise<Record<string, number>>} */
export async function costsOf(build, name) {
  /** @param {string} file */
  const pathOf = (file) => fileURLToPath(new URL(file, import.meta.url))
  const program =
    name in SHARED_LOG_BUDGETS
      ? [pathOf('./shared-log-costs.mjs')]
      : ['--no-opt', '--no-maglev', pathOf('./hot-path-costs.mjs')]
  const { stdout } = await promisify(execFile)(process.execPath, [...program, build, name])
  return JSON.parse(stdout)
}

/** One line for each quantity that is over its budget. @param {string} name @param {Record<string, number>} costs */
export function overBudget(name, costs) {
  return Object.entries(BUDGETS[name])
    .map(([quantity, budget]) => ({ quantity, budget, cost: costs[quantity] }))
    .filter(({ budget, cost }) => !(cost <= budget))
    .map(({ quantity, budget, cost }) => `${quantity}: ${+cost.toPrecision(4)} is over the budget of ${budget}`)
}
