// Checks that 0.6.0 and a log with queues keep apart.

import { readFileSync } from 'node:fs'
import { describe, expect, test } from 'vitest'
import type { OpenOptions } from 'walrus-log'
import { kill } from '../../packages/cluster/test/shared/sharers.js'
import { temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'
import { memoryServer } from '../../packages/store/test/support/memory-server.js'
import { openLog, openShared } from '../support/bundled.js'
import { builtRelease } from './built-release.js'
import { openWith } from './open-with-release.js'

const EARLIER = builtRelease('0.6.0')

const openWithRelease = (directory: string, options?: OpenOptions) => openWith(EARLIER!, directory, options)

describe.runIf(EARLIER !== undefined)('0.6.0', () => {
  test('refuses a directory, a backup and a bucket with a queue', async () => {
    const [directory, backup, { store }] = [temporaryDirectory(), temporaryDirectory(), await memoryServer()]
    const walrus = await openLog(directory, { store })
    await (await walrus.queue('jobs')).add(1)
    await walrus.backup(backup)
    await walrus.close()
    for (const [place, options] of [
      [directory, { store }],
      [backup, {}],
      [backup, { readOnly: true }],
      [backup, { shared: true }],
      [temporaryDirectory(), { store }],
      [store.url, { store, readOnly: true }],
    ] as const)
      expect
        .soft((await openWithRelease(place, options)).outcome, JSON.stringify(options))
        .toMatch(/FORMAT_VERSION.*lacks \(queues\)/)
    const restored = await openLog(temporaryDirectory(), { store, lockWaitMs: 60_000 })
    expect(await (await restored.queue('jobs')).counts()).toMatchObject({ waiting: 1 })
  })

  test('prevents the first queue of a shared log as its owner and as a client, and cannot join afterwards', async () => {
    const directory = temporaryDirectory()
    const join = () => openWithRelease(directory, { shared: true })
    const owner = await join()
    const walrus = await openShared(directory)
    await expect(walrus.queue('jobs')).rejects.toThrow(/finish the deploy/)
    await owner.close()
    await walrus.topics()
    const client = await join()
    await expect(walrus.queue('jobs')).rejects.toThrow(/finish the deploy/)
    await client.close()
    await expect.poll(() => walrus.queue('jobs')).toBeDefined()
    expect((await join()).outcome).toMatch(/UNKNOWN_MESSAGE.*upgrade/)
  })

  test.runIf(process.platform === 'linux')(
    'prevents the first queue while it is frozen through a takeover',
    async () => {
      const directory = temporaryDirectory()
      const first = await openShared(directory)
      const earlier = await openWithRelease(directory, { shared: true })
      earlier.child.kill('SIGSTOP')
      await expect.poll(() => readFileSync(`/proc/${earlier.child.pid}/status`, 'utf8')).toMatch(/State:\sT/)
      await first.close()
      const walrus = await openShared(directory)
      await expect(walrus.queue('jobs')).rejects.toThrow(/finish the deploy/)
      await kill(earlier.child)
      await walrus.queue('jobs')
      expect((await openWithRelease(directory)).outcome).toMatch(/LOCKED.*which shares it/)
    },
  )
})
