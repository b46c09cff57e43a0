import { expect, test } from 'vitest'
import { BUDGETS, costsOf, overBudget } from '../bench/hot-path-budgets.mjs'
import { root } from '../prepare.mjs'

test.each(Object.keys(BUDGETS))('one operation of the workload %s stays within its budget', async (name) => {
  const costs = await costsOf(root, name)
  expect(overBudget(name, costs)).toEqual([])
  expect(costs.calls, 'lower the budget, to lock in the improvement').toBeGreaterThan(0.9 * BUDGETS[name].calls)
})
