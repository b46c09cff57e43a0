import { expect, test } from 'vitest'
import { outputOf } from '../support/copied.js'

test('a long job survives a deploy without repeating a step, and a runaway job is ended', async () => {
  const stdout = await outputOf(import.meta.url)
  expect(stdout).toMatch(/^\d+ short jobs are done$/m)
  expect(stdout).toContain('the long job mined each of its 200 blocks once, in 2 workers')
  expect(stdout).toContain('the runaway job has ended with JOB_CANCELLED')
})
