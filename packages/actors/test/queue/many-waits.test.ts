import { expect, test } from 'vitest'
import { openInlineLog } from '../log/fixture.js'

test('waits for results beyond the limit are refused, and other calls are not', { tags: 'deep' }, async () => {
  const queue = await (await openInlineLog()).queue('jobs')
  await queue.add('input', { id: 'late' })
  const wait = (): Promise<unknown> => queue.result('late').catch(({ code }) => code)
  const waits = Array.from({ length: 100_001 }, wait)
  expect(await queue.cancel('late')).toBe(true)
  const ends = await Promise.all(waits)
  expect([new Set(ends.slice(0, -1)), ends.at(-1)]).toEqual([new Set(['JOB_CANCELLED']), 'MAILBOX_FULL'])
})
