import fs from 'node:fs'
import { expect, onTestFinished, test, vi } from 'vitest'
import { WalrusError } from '#actors/index.js'
import { Flushes } from '#actors/log/append/flushes.js'
import { until } from '../../../core/test/support/waiting.js'
import { openLog, temporaryDirectory } from './fixture.js'

test('a refusal that arrives after an aborted flush is reported by the next flush', async () => {
  const flushes = new Flushes()
  flushes.add({ resolve() {}, reject() {}, mayRepeat: true, signal: AbortSignal.abort() })
  flushes.noteRefused(new WalrusError('DISK_FULL', 'no room'), 2)
  flushes.end()
  const next = new Promise<void>((resolve, reject) => flushes.add({ resolve, reject, mayRepeat: true }))
  flushes.end()
  await expect(next).rejects.toMatchObject({ code: 'DISK_FULL', unacknowledged: 2 })
})

test('a refusal is reported once even if a flush is aborted just as it ends', async () => {
  const full = `${temporaryDirectory()}/full`
  vi.stubEnv('WALRUS_TEST_FULL', full)
  onTestFinished(() => void vi.unstubAllEnvs())
  const fileSystem = new URL('../../../cluster/test/support/full-once.js', import.meta.url)
  const producer = (await (await openLog(undefined, { fileSystem })).topic('t', { codec: 'utf8' })).producer()
  await producer.append('stored')
  fs.writeFileSync(full, '')
  producer.send('refused')
  await until(() => {
    producer.poll()
    return producer.hasRefusal
  })
  const abort = new AbortController()
  const first = producer.flush({ signal: abort.signal })
  producer.poll()
  abort.abort()
  await expect(first).rejects.toMatchObject({ code: 'DISK_FULL', unacknowledged: 1 })
  await expect(producer.flush()).resolves.toBeUndefined()
})
