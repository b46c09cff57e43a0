import { expect, test } from 'vitest'
import { WalrusError } from '#actors/index.js'
import { Flushes } from '#actors/log/append/flushes.js'

test('a refusal that arrives after an aborted flush is reported by the next flush', async () => {
  const flushes = new Flushes()
  flushes.add({ resolve() {}, reject() {}, mayRepeat: true, signal: AbortSignal.abort() })
  flushes.noteRefused(new WalrusError('DISK_FULL', 'no room'), 2)
  flushes.end()
  const next = new Promise<void>((resolve, reject) => flushes.add({ resolve, reject, mayRepeat: true }))
  flushes.end()
  await expect(next).rejects.toMatchObject({ code: 'DISK_FULL', unacknowledged: 2 })
})
