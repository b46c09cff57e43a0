import { expect, test } from 'vitest'
import { outputOf } from '../support/copied.js'

test('a producer and a consumer group continue after their log becomes a cluster and its first host is lost', async () => {
  const stdout = await outputOf(import.meta.url)
  expect(stdout).toContain('the till goes on with order 1000.')
  expect(stdout).toMatch(/each of \d+ orders is billed once/)
})
