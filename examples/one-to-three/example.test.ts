import { expect, test } from 'vitest'
import { outputOf } from '../support/copied.js'

test('a log keeps its producer and its group when it becomes a cluster, and survives the loss of its first host', async () => {
  const stdout = await outputOf(import.meta.url)
  expect(stdout).toContain('the till goes on with order 1000.')
  expect(stdout).toMatch(/each of \d+ orders is billed once/)
})
