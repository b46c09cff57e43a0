import { expect, test } from 'vitest'
import { outputOf } from '../support/copied.js'

test('every job has its result, although one worker is killed and another is stopped', async () => {
  const stdout = await outputOf(import.meta.url)
  expect(stdout.match(/(killed|stopped) a worker/g)).toEqual(['killed a worker', 'stopped a worker'])
  expect(stdout).toContain('120 jobs are done, and only those of the killed worker ran again')
})
