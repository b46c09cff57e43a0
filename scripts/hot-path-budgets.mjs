// What one operation of each hot path may cost. The budgets are absolute, so small additions count towards one sum.
// A change that needs more has to show with `npm run bench:release` that it costs no speed, or save it elsewhere.

import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'

/**
 * `calls`: of the package's functions. `bytes`: allocated on the heap by unoptimized code. `messages`: to other threads, and wake-ups.
 * `fileCalls`: reads, writes, syncs and other calls of the file system.
 *
 * @typedef {Record<'calls' | 'bytes' | 'promises' | 'messages' | 'fileCalls', number>} Costs
 */

/** Calls have 3 % of slack. Bytes have 5 % above the version of Node that needs most. @type {Record<string, Costs>} */
export const BUDGETS = {
  send: { calls: 11.7, bytes: 8, promises: 0.01, messages: 0.01, fileCalls: 0.01 },
  append: { calls: 56.5, bytes: 1420, promises: 2.1, messages: 0.01, fileCalls: 0.02 },
  read: { calls: 16.5, bytes: 230, promises: 0.01, messages: 0.01, fileCalls: 0.01 },
  each: { calls: 111, bytes: 1000, promises: 2.1, messages: 0.01, fileCalls: 0.01 },
  ask: { calls: 252, bytes: 4250, promises: 3.2, messages: 0.01, fileCalls: 0.02 },
  subscription: { calls: 455, bytes: 9000, promises: 4.2, messages: 0.01, fileCalls: 0.02 },
}

/** @param {string} build the root of a built tree @param {string} name @returns {Promise<Costs>} */
export async function costsOf(build, name) {
  const program = fileURLToPath(new URL('./hot-path-costs.mjs', import.meta.url))
  const { stdout } = await promisify(execFile)(process.execPath, ['--no-opt', '--no-maglev', program, build, name])
  return JSON.parse(stdout)
}

/** One line for each quantity that is over its budget. @param {string} name @param {Costs} costs */
export function overBudget(name, costs) {
  return Object.entries(BUDGETS[name])
    .map(([quantity, budget]) => ({ quantity, budget, cost: costs[/** @type {keyof Costs} */ (quantity)] }))
    .filter(({ budget, cost }) => !(cost <= budget))
    .map(({ quantity, budget, cost }) => `${quantity}: ${+cost.toPrecision(4)} is over the budget of ${budget}`)
}
