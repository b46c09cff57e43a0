// Failed jobs are never deleted by default, and do not crowd out healthy ones.

import { expect, onTestFinished, test, vi } from 'vitest'
import type { JobQueue } from '#actors/index.js'
import { KEPT_JOBS_MAX, type Outcome } from '#actors/log/queue/protocol/messages.js'
import { QueueStore } from '#actors/log/queue/service/queue-store.js'
// Unlike the bundle, this kit uses the `QueueStore` that a test can spy on.
import { withTestKit } from '#actors/testkit/with-test-kit.js'
import { openLog, untilPasses } from '../log/fixture.js'
import { Script } from './script.js'
import { grantsOf } from './service-world.js'

const DAY_MS = 86_400_000
/** It has no stack, which would only make the tests' logs large. */
const failNumbers = (input: unknown): Promise<unknown> =>
  typeof input === 'number' ? Promise.reject('down') : Promise.resolve(input)

function noteWarnings(): string[] {
  const messages: string[] = []
  const spy = vi.spyOn(process, 'emitWarning').mockImplementation((warning) => void messages.push(String(warning)))
  onTestFinished(() => spy.mockRestore())
  return messages
}

const addNumbers = (queue: JobQueue, from: number, to: number) =>
  queue.addAll(Array.from({ length: to - from }, (_, index) => ({ input: from + index, id: `${from + index}` })))

test('neither age, keepMax nor keepBytesMax deletes a failed job, but its own limits do', () =>
  withTestKit(async (kit) => {
    const queue = await kit.walrus.queue('jobs', { keepMs: 0, keepMax: 1, keepBytesMax: 1 })
    queue.work(failNumbers, { onFailed() {} })
    await addNumbers(queue, 0, 3)
    await kit.advance(400 * DAY_MS)
    await kit.crash()
    const failedWith = async (options = {}) => {
      const opened = await kit.walrus.queue('jobs', options)
      await kit.advance(1000)
      return (await opened.list('failed')).map(({ input }) => input)
    }
    expect(await failedWith()).toEqual([2, 1, 0])
    expect(await failedWith({ keepFailedMax: 2 })).toEqual([2, 1])
    expect(await failedWith({ keepFailedMs: DAY_MS })).toEqual([])
  }))

test.for([undefined, 'letters'])(
  'surplus failed jobs move to dead letters, and others still run; deadLetters: %s',
  async (deadLetters) => {
    // An index of 42 jobs keeps 10 failed ones.
    const { open } = QueueStore
    const spy = vi.spyOn(QueueStore, 'open').mockImplementation((log, port) => open(log, { ...port, jobsMax: 42 }))
    onTestFinished(() => spy.mockRestore())
    const warnings = noteWarnings()
    await withTestKit(async (kit) => {
      const queue = await kit.walrus.queue('jobs', { keepMax: 1 })
      const heard = new Set<unknown>()
      const worker = queue.work(failNumbers, { deadLetters, onFailed: ({ input }) => heard.add(input) })
      for (let from = 0; from < 100; from += 10) {
        await addNumbers(queue, from, from + 10)
        await kit.advance(100)
      }
      expect(await kit.until(queue.result((await queue.add('healthy')).id))).toBe('healthy')
      const kept = (await queue.list('failed')).map(({ input }) => input)
      expect(kept).toEqual(deadLetters ? [99, 98, 97, 96, 95, 94, 93, 92, 91, 90] : [99, 98, 7, 6, 5, 4, 3, 2, 1, 0])
      expect(heard.size).toBe(100)
      expect(warnings).toEqual([
        expect.stringMatching(/^queue jobs has 8 failed jobs, so further ones move to dead letters/),
      ])

      await worker.close()
      const ran: unknown[] = []
      queue.work((input) => void ran.push(input))
      expect(await kit.until(queue.retryAll())).toBe(10)
      const dead = await kit.walrus.topic(deadLetters ?? 'jobs.dead')
      for (let round = 0; round < 9; round++) {
        expect(await kit.until(dead.redrive({ limit: 10 }))).toMatchObject({ redriven: 10 })
        await kit.advance(100)
      }
      expect([ran.length, new Set(ran).size, (await dead.deadLetters()).count]).toEqual([100, 100, 0])
    })
  },
)

test('a failed job without a letter stays, however many there are', async () => {
  const world = new Script({ jobsMax: 42 })
  await world.finish(
    Array.from({ length: 12 }, (_, id) => ({ id: `${id}` })),
    'failed',
    ['down', null],
  )
  world.add({ id: 'lettered' })
  const reply = await world.clock.run(world.poll())
  expect(reply).toMatchObject({ needsLetters: true })
  const [[job, , , , mark]] = grantsOf(reply)
  const outcome: Outcome = [job, world.sequence, 'failed', 0, ['down', null], mark, undefined, 'jobs.dead']
  await world.ask({ op: 'report', worker: 1, outcomes: [outcome], progress: [] })
  await world.clock.pass(100)
  world.crash()
  expect(await world.ask({ op: 'get', id: 'lettered' })).toBeNull()
  expect(await world.ask({ op: 'status' })).toMatchObject({
    counts: [0, 0, 0, 0, 12, 0],
    settings: { letterTopics: ['jobs.dead'] },
  })
})

test('a queue with a million failed jobs takes and runs new ones, in bounded memory', {
  tags: 'deep',
  timeout: 900_000,
}, async () => {
  noteWarnings()
  const walrus = await openLog()
  const queue = await walrus.queue('jobs')
  queue.work(failNumbers, { parallel: 2000 })
  const [count, step] = [1_000_000, 20_000]
  for (let from = 0; from < count; from += step) {
    await addNumbers(queue, from, from + step)
    await untilPasses(async () => expect(await queue.counts()).toMatchObject({ waiting: 0, running: 0 }))
  }
  expect(await queue.result((await queue.add('healthy')).id)).toBe('healthy')
  // The index is all that grows with the jobs.
  expect((await queue.counts()).failed).toBe(KEPT_JOBS_MAX)
  const isKept = new Uint8Array(count)
  for await (const { input } of queue.jobs('failed')) isKept[input as number] = 1
  for await (const batch of (await walrus.topic<number>('jobs.dead')).read())
    for (const { value } of batch) isKept[value] = 1
  expect(isKept.indexOf(0)).toBe(-1)
})
