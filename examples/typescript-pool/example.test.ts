import { expect, test } from 'vitest'
import { outputOf } from '../support/copied.js'

test('a pool of TypeScript actors shares the work', async () => {
  const stdout = await outputOf(import.meta.url)
  expect(stdout).toContain('1,270,607 primes below 20,000,000')
  expect(stdout).toContain('the largest is 19,999,999')
  expect(stdout.match(/looked at \d+ ranges of 80/g)?.length).toBeGreaterThanOrEqual(2)
})
