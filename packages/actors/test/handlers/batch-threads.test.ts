// Batches whose handler is a module on threads.

import { describe, expect, test } from 'vitest'
import type { Walrus } from '#actors/index.js'
import { openInlineLog } from '../log/fixture.js'
import { notingProgram } from '../system/noting-program.js'
import { collectWarnings, fill, numbers } from '../transaction/support.js'
import { allBut, collectAttempts, lettersOf, sorted } from './kinds.js'

const COUNT = 40
const FAULTS = { throws: "throw new Error('bad')", exits: 'process.exit(1)', loops: 'for (;;);' }
const ERRORS = { throws: 'bad', exits: 'HANDLER_CRASHED', loops: 'HANDLER_TIMEOUT' }

const RUNS: Record<string, (walrus: Walrus, url: URL, options: object) => Promise<unknown>> = {
  transformBatch: async (walrus, url, options) =>
    (await fill(walrus, 'in', COUNT)).consumer('g', { follow: false }).transformBatch(url, { threads: 1, ...options }),
  eachBatch: async (walrus, url, options) =>
    (await fill(walrus, 'in', COUNT)).consumer('g', { follow: false }).eachBatch(url, { threads: 1, ...options }),
  async workBatch(walrus, url, options) {
    const queue = await walrus.queue('in')
    const added = await queue.addAll(numbers(COUNT).map((input) => ({ input })))
    const worker = queue.workBatch(url, options)
    await Promise.allSettled(added.map(({ id }) => queue.result(id)))
    await worker.close()
  },
}

describe.for(Object.keys(RUNS))('%s on a thread', (name) => {
  for (const fault of ['throws', 'exits', 'loops'] as const)
    test(`fails only the record that ${fault}`, fault === 'loops' ? { tags: 'deep' } : {}, async () => {
      const [walrus, attempts] = [await openInlineLog(undefined, { actors: { polling: false } }), collectAttempts()]
      collectWarnings()
      const { url, notes } = notingProgram(`export default (items, _) => {
        const values = items.map((item) => item.input ?? item.value)
        if (values.includes(17)) { ${FAULTS[fault]} }
        values.forEach(note)
      }`)
      await RUNS[name](walrus, url, { deadLetters: 'dead', timeoutMs: fault === 'loops' ? 1000 : undefined })
      expect(sorted(new Set(notes().map(Number)))).toEqual(allBut(COUNT, 17))
      expect(await lettersOf(walrus)).toEqual([
        { value: 17, attempts: 1, error: expect.stringContaining(ERRORS[fault]) },
      ])
      expect(attempts.filter(({ outcome }) => outcome === 'failed')).toMatchObject([
        { attempt: 1, error: expect.any(Error) },
      ])
      if (fault === 'throws') expect(attempts.filter(({ outcome }) => outcome === 'done')).toHaveLength(COUNT - 1)
    })
})

test('workBatch on a thread returns each result, and fails only one that cannot be stored', async () => {
  collectWarnings()
  const queue = await (await openInlineLog()).queue('q')
  await queue.addAll(numbers(3).map((input) => ({ input, id: `j${input}`, tenant: input === 2 ? 't' : undefined })))
  queue.workBatch(notingProgram('export default (jobs) => jobs.map((job) => (job.input === 1 ? new Map() : job))').url)
  expect(await queue.result('j0')).toEqual({ id: 'j0', attempt: 1, input: 0 })
  await expect(queue.result('j1')).rejects.toThrow('does not fit the codec')
  expect(await queue.result('j2')).toMatchObject({ tenant: 't' })
})
