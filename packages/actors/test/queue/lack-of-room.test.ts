// Handlers and hooks that meet the log's full disk. packages/cluster/test/queue/application-story.ts has them on simulated disks.

import { expect, test, vi } from 'vitest'
import { defineActor, NonRetryableError, WalrusError, withTestKit } from '#actors/index.js'
import { isLackOfRoom } from '#actors/runtime/lack-of-room.js'
import { until } from '../../../core/test/support/waiting.js'
import { openInlineLog, workerUrl } from '../log/fixture.js'
import { collectWarnings } from '../transaction/support.js'

const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS

const noRoom = (): WalrusError => new WalrusError('DISK_FULL', 'the disk has no room')
const never = (): Promise<never> => new Promise(() => {})

test("the log's lack of room is recognized in any wrapping, and a handler's own is not", () => {
  const noSpace = Object.assign(new Error('write'), { code: 'ENOSPC' })
  const cyclic: Error = new Error('cyclic')
  cyclic.cause = cyclic
  const own = [
    noRoom(),
    new Error('outer', { cause: new AggregateError([new Error('other'), new Error('inner', { cause: noRoom() })]) }),
    Object.assign(new Error('as of await using'), { error: new Error('other'), suppressed: noRoom() }),
    new WalrusError('UNKNOWN_OUTCOME', 'not truncated', { cause: noSpace }),
  ]
  const others = [
    noSpace,
    new WalrusError('ACTOR_FAILED', 'its file', { cause: noSpace }),
    { code: 'DISK_FULL' },
    cyclic,
    new Proxy({}, { get: () => expect.fail('a getter throws') }),
    null,
    undefined,
    'DISK_FULL',
  ]
  expect([own.map(isLackOfRoom), others.map(isLackOfRoom)]).toEqual([own.map(() => true), others.map(() => false)])
})

test("an actor's lack of room postpones the job that has asked it, with a warning and without retryMs", () =>
  withTestKit(async ({ walrus, advance, until }) => {
    const [queue, warnings, retryMs] = [await walrus.queue('jobs'), collectWarnings(), vi.fn()]
    let [isFull, starts] = [true, 0]
    const writer = await walrus.spawn(
      defineActor(() => ({ write: () => (isFull ? Promise.reject(noRoom()) : 'stored') })),
    )
    queue.work(() => ++starts && writer.ask.write(), { retryMs })
    await queue.add(null, { id: 'job' })
    await advance(5 * MINUTE_MS)
    // Pauses of 1, 1, 2, 4 and 8 s, and then of 10 s.
    expect(starts).toBe(34)
    isFull = false
    expect(await until(queue.result('job'), MINUTE_MS)).toBe('stored')
    expect([(await queue.get('job'))?.attempts, retryMs.mock.calls]).toEqual([1, []])
    expect(warnings.filter((warning) => /a worker of queue jobs waits for room/.test(warning))).toHaveLength(1)
  }))

test("a lack of room in a job's thread postpones the job", async () => {
  const queue = await (await openInlineLog()).queue('jobs')
  collectWarnings()
  await queue.add(null, { id: 'job' })
  queue.work(workerUrl('job-without-room'))
  await until(async () => ['delayed', 'failed'].includes((await queue.get('job'))!.state))
  expect((await queue.counts()).failed).toBe(0)
})

test('a NonRetryableError fails its job, whatever its cause', () =>
  withTestKit(async ({ walrus, until }) => {
    const queue = await walrus.queue('jobs')
    queue.work(() => Promise.reject(new NonRetryableError('too late', { cause: noRoom() })), { onFailed() {} })
    await expect(until(queue.result((await queue.add(null)).id), MINUTE_MS)).rejects.toThrow(/too late/)
  }))

test('a backlog that keeps meeting a full disk leaves half of the time to lower priorities', () =>
  withTestKit(async ({ walrus, sleep, advance, until }) => {
    const queue = await walrus.queue('jobs')
    collectWarnings()
    await queue.addAll(Array(60).fill({ input: 'writes', priority: 1 }))
    let starts = 0
    queue.work((input) => input === 'writes' && ++starts && sleep(1000).then(() => Promise.reject(noRoom())))
    expect(await until(queue.result((await queue.add('frees')).id), 3 * MINUTE_MS)).toBe(false)
    starts = 0
    await advance(10 * MINUTE_MS)
    expect(starts).toSatisfy((count: number) => count > 250 && count <= 310)
  }))

test('a job that times out while it awaits a postponed job loses no attempt, but jobs that hang fail once there is room', () =>
  withTestKit(async ({ walrus, advance, until }) => {
    const [books, pages] = [await walrus.queue('books'), await walrus.queue('pages')]
    collectWarnings()
    let isFull = true
    pages.work(() => (isFull ? Promise.reject(noRoom()) : 'page'))
    const options = { parallel: 4, timeoutMs: 5000, onFailed() {} }
    books.work((input, { signal }) => (input === 'hangs' ? never() : pages.result('page', { signal })), options)
    await pages.add(null, { id: 'page' })
    await books.add(null, { id: 'book' })
    for (const afterMs of [0, 2000, 4000]) await books.add('hangs', { afterMs })
    await advance(5 * MINUTE_MS)
    isFull = false
    expect(await until(books.result('book'), MINUTE_MS)).toBe('page')
    await advance(MINUTE_MS)
    expect(await books.counts()).toMatchObject({ done: 1, failed: 3 })
  }))

test('a closed worker does not call a hook again that has met a full disk, and the next one does', () =>
  withTestKit(async ({ walrus, advance, sleep }) => {
    const queue = await walrus.queue('jobs')
    collectWarnings()
    const [first, second] = [vi.fn(() => sleep(1000).then(() => Promise.reject(noRoom()))), vi.fn()]
    const worker = queue.work(() => {}, { onDone: first })
    await queue.add(null)
    await advance(2500)
    await worker.close()
    queue.work(() => {}, { onDone: second })
    await advance(HOUR_MS)
    expect([first.mock.calls.length, second.mock.calls.length]).toEqual([2, 1])
  }))
