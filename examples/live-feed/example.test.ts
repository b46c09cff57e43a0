import { expect, test } from 'vitest'
import { outputOf } from '../support/copied.js'

test('the feed has each new record once, although its server is killed', async () => {
  const stdout = await outputOf(import.meta.url)
  expect(stdout.match(/killed the server/g)).toHaveLength(4)
  expect(stdout).toContain('300 scores were appended: the feed had each once')
})
