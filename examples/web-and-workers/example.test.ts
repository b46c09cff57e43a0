import { expect, test } from 'vitest'
import { outputOf } from '../support/copied.js'

test('every accepted order has one receipt, although each process is killed', async () => {
  const stdout = await outputOf(import.meta.url)
  expect(stdout.match(/killed a (web|worker) process/g)).toHaveLength(4)
  expect(stdout).toMatch(/\d+ orders were accepted: each has one receipt/)
})
