import { expect, test } from 'vitest'
import { Batcher } from '#actors/log/handlers/batcher.js'

test('an outage has its error from the first call that runs during it', async () => {
  const error = new Error('down')
  const seen: unknown[] = []
  const batcher: Batcher<{ id: string; attempt: number; bytes: number; callTimer: undefined }> = new Batcher({
    subject: 'the test',
    limits: { itemsMax: 100, parallel: 1, waitMs: 0, timeoutMs: undefined },
    async call() {
      if (batcher.outage !== undefined) seen.push(batcher.outage.error)
      throw error
    },
    isExcused: () => false,
    isEnding: () => false,
  })
  const add = (id: string) => batcher.add({ id, attempt: 1, bytes: 1, callTimer: undefined }).catch(() => {})
  // Three records count as bad. The fourth begins the outage, and the fifth is its witness.
  for (const id of ['a', 'b', 'c']) await add(id)
  await Promise.all([add('d'), add('e')])
  expect(seen).toEqual([error])
})
