import { expect, test } from 'vitest'
import { COLLECTION_BUDGETS, costsOf, overBudget } from '../bench/hot-path-budgets.mjs'
import { root } from '../prepare.mjs'

test.each(Object.keys(COLLECTION_BUDGETS))('the major collections of %s stay within their budget', async (name) => {
  expect(overBudget(name, await costsOf(root, name))).toEqual([])
})
