import { expect, test } from 'vitest'
import { outputOf } from '../support/copied.js'

test('a tailing reader receives every record from every thread in order', async () => {
  const stdout = await outputOf(import.meta.url)
  expect(stdout).toMatch(/the follower saw ([\d,]+) records, each sensor's in order/)
})
