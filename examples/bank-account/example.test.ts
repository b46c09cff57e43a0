import { expect, test } from 'vitest'
import { outputOf } from '../support/copied.js'

test('every transfer is applied exactly once even though the process is killed repeatedly', async () => {
  const stdout = await outputOf(import.meta.url)
  expect(stdout.match(/^kill -9 after \d+ transfers/gm)?.length).toBe(3)
  expect(stdout).toMatch(/\d+ transfers, 3 kills, \d+ sent again: every cent is there, once/)
})
