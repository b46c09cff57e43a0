import { expect, test } from 'vitest'
import { BUDGETS, costsOf, ONE_THREAD_BUDGETS, overBudget, SHARED_LOG_BUDGETS } from '../bench/hot-path-budgets.mjs'
import { root } from '../prepare.mjs'

test.each(Object.keys(ONE_THREAD_BUDGETS))('one operation of the workload %s stays within its budget', async (name) => {
  const costs = await costsOf(root, name)
  expect(overBudget(name, costs)).toEqual([])
  expect(costs.calls, 'lower the budget, to lock in the improvement').toBeGreaterThan(0.9 * BUDGETS[name].calls)
})

test.each(Object.keys(SHARED_LOG_BUDGETS))('one job of the workload %s stays within its budget', async (name) => {
  const costs = await costsOf(root, name)
  expect(overBudget(name, costs)).toEqual([])
  // No job can cost less, so lower counts mean that the counters miss a thread or a process.
  expect(costs.syncs).toBeGreaterThanOrEqual(1)
  expect(costs.socketMessages).toBeGreaterThanOrEqual(name === 'owner-job' ? 0 : 2)
})
