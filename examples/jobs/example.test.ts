import { expect, test } from 'vitest'
import { outputOf } from '../support/copied.js'

test('every job has its result, although each worker is killed', async () => {
  const stdout = await outputOf(import.meta.url)
  expect(stdout.match(/killed a worker/g)).toHaveLength(2)
  expect(stdout).toContain('120 jobs are done, and none ran again')
})
