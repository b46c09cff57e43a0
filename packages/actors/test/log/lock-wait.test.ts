import { once } from 'node:events'
import { expect, test } from 'vitest'
import { Walrus } from '#actors/index.js'
import { expectRefusal, openFilesBelow, openLog, startProcess, TestThread, temporaryDirectory } from './fixture.js'

/**
 * Starts another process or thread that waits for the lock, then appends a record and closes the log. Returns the records that the other
 * side read.
 */
async function handOver(startOther: (directory: string) => (message?: string) => Promise<unknown>): Promise<unknown> {
  const directory = temporaryDirectory()
  const walrus = await openLog(directory)
  const trips = await walrus.topic('trips', { codec: 'json' })
  const next = startOther(directory)
  expect(await next()).toBe('waits')
  expect(await next('its event loop runs')).toBe('its event loop runs')
  await trips.producer().append({ km: 5 })
  await walrus.close()
  return next()
}

test('another process waits for the lock, and opens the log as soon as it is closed', async () => {
  const found = await handOver((directory) => {
    const other = startProcess('wait-for-lock', { directory })
    return async (message) => {
      if (message !== undefined) other.send(message)
      const [answer] = await once(other, 'message')
      return answer
    }
  })
  expect(found).toEqual([{ km: 5 }])
})

test('another thread waits for the lock, and opens the log as soon as it is closed', async () => {
  const found = await handOver((directory) => {
    const other = new TestThread('wait-for-lock', { directory })
    return (message) => (message === undefined ? other.next() : other.ask(message))
  })
  expect(found).toEqual([{ km: 5 }])
})

test('waiting for the lock times out with LOCKED, and leaves no file open', async () => {
  const directory = temporaryDirectory()
  const walrus = await openLog(directory)
  const before = openFilesBelow(directory)
  await expectRefusal(Walrus.open(directory, { lockWaitMs: 60 }), 'LOCKED', { pid: process.pid })
  expect(openFilesBelow(directory)).toEqual(before)
  const second = Walrus.open(directory, { lockWaitMs: 600_000 })
  await walrus.close()
  await (await second).close()
})

test.each([-1, 0.5, Number.POSITIVE_INFINITY, '100', null])(
  'a lockWaitMs of %j is rejected, and the error names the option',
  async (lockWaitMs) => {
    const opening = Walrus.open(temporaryDirectory(), { lockWaitMs: lockWaitMs as number })
    await expectRefusal(opening, 'INVALID_ARGUMENT', { field: 'lockWaitMs' })
  },
)
