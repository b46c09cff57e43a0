import { expect, test } from 'vitest'
import { BUDGETS, costsOf, ONE_THREAD_BUDGETS, overBudget, PROCESS_BUDGETS } from '../bench/hot-path-budgets.mjs'
import { root } from '../prepare.mjs'

test.each(Object.keys(ONE_THREAD_BUDGETS))('one operation of the workload %s stays within its budget', async (name) => {
  const costs = await costsOf(root, name)
  expect(overBudget(name, costs)).toEqual([])
  expect(costs.calls, 'lower the budget, to lock in the improvement').toBeGreaterThan(0.9 * BUDGETS[name].calls)
})

/** No operation can cost less, so lower counts mean that the counters miss a thread or a process. */
const FLOORS: Record<string, Record<string, number>> = {
  'shared-job': { socketMessages: 2, syncs: 1 },
  'owner-job': { syncs: 1 },
  'queue-job': { socketMessages: 2, syncs: 1 },
  // The message and its answer each travel to the owner and from it. Only a thread of the owner syncs.
  'shared-ask': { socketMessages: 4, syncs: 1 },
  // The client, the leader and a follower all send, and the two nodes sync.
  'cluster-append': { socketMessages: 4, syncs: 2 },
  'cluster-read': { socketMessages: 5, syncs: 2 },
  'cluster-ask': { socketMessages: 8, syncs: 2 },
}

test.each(Object.keys(PROCESS_BUDGETS))('all processes of the workload %s stay within its budget', async (name) => {
  const costs = await costsOf(root, name)
  expect(overBudget(name, costs)).toEqual([])
  for (const [quantity, floor] of Object.entries(FLOORS[name] ?? {}))
    expect(costs[quantity], quantity).toBeGreaterThanOrEqual(floor)
  // A busy machine can delay a message beyond its operation, so only calls must be close to their budget.
  for (const [quantity, budget] of Object.entries(BUDGETS[name]))
    expect(costs[quantity], `lower the budget of ${quantity}, to lock in the improvement`).toBeGreaterThanOrEqual(
      (quantity === 'calls' ? 0.9 : 0.5) * budget,
    )
})
