import { join } from 'node:path'
import { expect, it } from 'vitest'
import { costsOf, overBudget, START_BUDGETS } from '../bench/hot-path-budgets.mjs'
import { chunkGroup, planChunks, requireNoCycle } from '../build/chunks.mjs'
import { root } from '../prepare.mjs'

it.each(Object.entries(START_BUDGETS))('%s stays within its budget', async (start, budget) => {
  const costs = await costsOf(root, start)
  expect(overBudget(start, costs)).toEqual([])
  // These also fail if the counters miss a thread.
  const advice = 'lower the budget, to lock in the improvement'
  expect(costs, advice).toMatchObject({ threads: budget.threads, syncs: budget.syncs })
  expect(costs.files, advice).toBeGreaterThanOrEqual(0.9 * budget.files - 1)
  expect(costs.kilobytes, advice).toBeGreaterThan(0.9 * budget.kilobytes)
})

it('a small module joins a larger chunk, unless other starts would then load a library for it', () => {
  const plan = (smallImports: string[]) => {
    const imports: Record<string, string[]> = { a: ['common', 'small'], b: ['common'], small: smallImports }
    const bytes: Record<string, number> = { a: 1e6, b: 1e6, common: 1e6, small: 10 }
    const starts = [['a'], ['b'], ['common', 'small']].map((modules) => ({ weight: 1, modules }))
    const chunks = planChunks(
      starts,
      (id) => imports[id] ?? [],
      (id) => bytes[id],
    )
    return chunks.map((modules) => modules.map(({ id }) => id).join(' ')).sort()
  }
  expect(plan([])).toEqual(['a', 'b', 'common small'])
  expect(plan(['library'])).toEqual(['a', 'b', 'common', 'small'])
})

it('chunks that import each other fail the build', () => {
  const chunks = (last: string) => [
    { fileName: 'a', imports: ['b'] },
    { fileName: 'b', imports: [last] },
  ]
  expect(() => requireNoCycle(chunks('node:fs'))).not.toThrow()
  expect(() => requireNoCycle(chunks('a'))).toThrow('a, b')
})

it('a start that names a missing module fails the build', () => {
  const sourceOf = (module: string) => join(root, 'packages', `${module.replace('/', '/src/')}.ts`)
  expect(() => chunkGroup(sourceOf)).not.toThrow()
  expect(() => chunkGroup((module) => sourceOf(module.replace('scan-task', 'moved')))).toThrow(
    /moved\.ts, which does not exist/,
  )
})
