// What the service keeps or forgets of a job's crashes and of a hook's calls, when a worker waits for room or closes.

import { expect, test, vi } from 'vitest'
import { WalrusError, withTestKit } from '#actors/index.js'
import { readAll } from '../log/fixture.js'
import { collectWarnings } from '../transaction/support.js'

const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS

const noRoom = (): WalrusError => new WalrusError('DISK_FULL', 'the disk has no room')
const never = (): Promise<never> => new Promise(() => {})

test("a hook's call waits for room for any time, and outlasts its job and a crash", () =>
  withTestKit(async (kit) => {
    collectWarnings()
    const queue = await kit.walrus.queue('jobs', { keepMs: 0 })
    queue.work(() => {}, { onDone: () => Promise.reject(noRoom()) })
    await queue.add(null, { id: 'job' })
    await kit.advance(HOUR_MS)
    await kit.crash()
    const heard: string[] = []
    ;(await kit.walrus.queue('jobs')).work(() => {}, { onDone: ({ id }) => heard.push(id) })
    await kit.advance(MINUTE_MS)
    expect(heard).toEqual(['job'])
  }))

test('a job that has crashed five workers does not run again while its dead letter waits for room', () =>
  withTestKit(async (kit) => {
    collectWarnings()
    const handle = vi.fn(never)
    await (await kit.walrus.queue('jobs')).add(null, { id: 'job' })
    for (let workers = 0; workers < 8; workers++) {
      const queue = await kit.walrus.queue('jobs')
      if (workers < 7) vi.spyOn(queue.topic.parts.client.control, 'openTopic').mockRejectedValue(noRoom())
      queue.work(handle, { deadLetters: 'dead' })
      // A suspect waits for ten times as long as it had run.
      await kit.advance(handle.mock.calls.length < 5 ? 11 ** workers : MINUTE_MS)
      await kit.crash()
    }
    expect(handle).toHaveBeenCalledTimes(5)
    expect((await (await kit.walrus.queue('jobs')).get('job'))?.error).toMatch(/^WalrusError: HANDLER_CRASHED/)
    expect(await kit.until(readAll(await kit.walrus.topic('dead')))).toHaveLength(1)
  }))

test('a close without a deadline makes the count of crashes start again', () =>
  withTestKit(async (kit) => {
    const handle = vi.fn(never)
    await (await kit.walrus.queue('jobs')).add(null)
    for (let workers = 0; workers < 12; workers++) {
      ;(await kit.walrus.queue('jobs')).work(handle)
      await kit.advance(1000)
      await (workers % 2 === 0 ? kit.crash() : kit.restart())
    }
    expect(handle).toHaveBeenCalledTimes(12)
  }))
