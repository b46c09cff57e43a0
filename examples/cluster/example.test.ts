import { expect, test } from 'vitest'
import { outputOf } from '../support/copied.js'

test('no flight is lost while nodes are killed and replaced', async () => {
  const stdout = await outputOf(import.meta.url, '--records', '3000', '--json')
  const { records, verified, failovers, longestPauseMs } = JSON.parse(stdout)
  expect({ records, verified }).toEqual({ records: 3000, verified: 3000 })
  expect(failovers).toBeGreaterThanOrEqual(1)
  expect(longestPauseMs).toBeGreaterThan(0)
})
