// Checks ended delays and kept places beside 0.8.0, which knows neither.

import { pathToFileURL } from 'node:url'
import { describe, expect, onTestFinished, test } from 'vitest'
import { temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'
import { openShared } from '../support/bundled.js'
import { builtRelease } from './built-release.js'
import { openWith } from './open-with-release.js'

const EARLIER = builtRelease('0.8.0')
const DAY_MS = 86_400_000

describe.runIf(EARLIER !== undefined)('0.8.0', () => {
  test('refuses to end a delay while it runs the service', async () => {
    const directory = temporaryDirectory()
    const owner = await openWith(EARLIER!, directory, { shared: true })
    const walrus = await openShared(directory)
    const queue = await walrus.queue('jobs')
    await queue.add(null, { id: 'job', afterMs: DAY_MS })
    const refusal = { code: 'UNKNOWN_MESSAGE', message: expect.stringContaining('finish the deploy') }
    await expect(queue.retry('job', { delayed: true })).rejects.toMatchObject(refusal)
    await expect(queue.retryAll({ delayed: true })).rejects.toMatchObject(refusal)
    await owner.close()
    expect(await queue.retry('job', { delayed: true })).toBe(true)
    await walrus.close()
  })

  test('runs each job once after a rollback, with a replacement at the end of its line', async () => {
    const directory = temporaryDirectory()
    const walrus = await openShared(directory)
    const queue = await walrus.queue('jobs')
    await queue.addAll(['replaced', 'other'].map((id) => ({ id, input: id })))
    await queue.add('replacement', { id: 'replaced', replace: true })
    await queue.add('delayed', { id: 'delayed', afterMs: DAY_MS })
    await queue.retry('delayed', { delayed: true })
    await walrus.close()
    const { Walrus }: typeof import('walrus-log') = await import(pathToFileURL(`${EARLIER}/dist/index.js`).href)
    const earlier = await Walrus.open(directory, { shared: true, writerThreadsMax: 1 })
    onTestFinished(() => earlier.close())
    const runs: unknown[] = []
    ;(await earlier.queue('jobs')).work((input) => runs.push(input))
    await expect.poll(() => runs).toEqual(['other', 'replacement', 'delayed'])
  })
})
