// What a shutdown does to running calls, and to the partitions of a consumer that is finishing them.

import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import {
  type Deliver,
  defineJournaledActor,
  type TestKit,
  type Topic,
  Walrus,
  WalrusError,
  withTestKit,
} from '#actors/index.js'
import { expectRefusal, openLog, readAll, temporaryDirectory } from '../log/fixture.js'

const HOUR_MS = 3_600_000
const never = (): Promise<never> => new Promise(() => {})
const aborted = (signal: AbortSignal): Promise<unknown> =>
  new Promise((resolve) => signal.addEventListener('abort', resolve))
const jobsOf = (walrus: Walrus, partitions = 1): Promise<Topic<string>> =>
  walrus.topic<string>('jobs', { codec: 'utf8', partitions })

async function failedAttempts(walrus: Walrus): Promise<number> {
  const { groups } = await (await jobsOf(walrus)).stats()
  return groups[0].deliveries?.failed ?? 0
}

describe('closing the log', () => {
  test.each(['each', 'transform'] as const)('starts no more calls of %s, and fails no attempt', (method) =>
    withTestKit(async (kit) => {
      const { walrus } = kit
      const states = await walrus.entities(
        defineJournaledActor<{ update(): Promise<void> }, number, number>({
          initial: 0,
          apply: () => 0,
          commands: () => ({ update: () => kit.sleep(100) }),
        }),
        { topic: 'states', partitions: 1 },
      )
      const jobs = await jobsOf(walrus)
      await jobs.appendBatch(Array.from({ length: 20 }, (_, job) => `job-${job}`))
      let calls = 0
      const handle: Deliver<string> = async ({ value }, _context) => {
        calls++
        await states.get(value).ask.update()
        await walrus.topics()
      }
      const ended = expectRefusal(jobs.consumer('g')[method](handle, { parallel: 4, deadLetters: 'dead' }), 'CLOSED')
      await kit.advance(150)
      await kit.restart()
      await ended
      expect([calls, await failedAttempts(kit.walrus)]).toEqual([8, 0])
    }),
  )

  test('lets an aborted call use the log, and waits no longer than it takes', () =>
    withTestKit(async (kit) => {
      const jobs = await jobsOf(kit.walrus)
      await jobs.append('job')
      const handle: Deliver<string> = async (_record, { signal }) => {
        await aborted(signal)
        await kit.sleep(100)
        await (await kit.walrus.topic('notes', { codec: 'utf8' })).append('interrupted')
      }
      const ended = expectRefusal(jobs.consumer('g').each(handle), 'CLOSED')
      await kit.settle()
      const startMs = Date.now()
      await kit.restart()
      await ended
      expect(Date.now() - startMs).toBe(100)
      expect(await readAll(await kit.walrus.topic('notes'))).toMatchObject([{ value: 'interrupted' }])
    }))

  test('resolves in the test kit without the clock, although a call ignores its signal', () =>
    withTestKit(async (kit) => {
      const jobs = await jobsOf(kit.walrus)
      await jobs.append('job')
      const ended = expectRefusal(jobs.consumer('g').each(never), 'CLOSED')
      await kit.settle()
      const startMs = Date.now()
      await kit.walrus.close()
      await ended
      expect(Date.now()).toBe(startMs)
    }))

  test.each(['never ends', 'waits for the close'])('is not held up by a call that %s', (how) =>
    withTestKit(async (kit) => {
      const { walrus } = kit
      const jobs = await jobsOf(walrus)
      await jobs.append('job')
      const handle = how === 'never ends' ? never : () => walrus.close()
      const ended = expectRefusal(jobs.consumer('g').each(handle), 'CLOSED')
      await kit.settle()
      await kit.until(Promise.all([walrus.close(), ended]), 1000)
    }),
  )

  test('fails no attempt of a consumer that has attached to it', async () => {
    const walrus = await openLog(temporaryDirectory())
    await (await jobsOf(walrus)).appendBatch(['a', 'b', 'c'])
    const attached = await Walrus.attach(walrus.handle())
    const consumer = (await jobsOf(attached)).consumer('g')
    let fail: ((error: Error) => void) | undefined
    const handle = () =>
      new Promise((_resolve, reject) => {
        fail = reject
      })
    const retryMs = vi.fn(() => 0)
    const ended = expectRefusal(consumer.each(handle, { retryMs }), 'CLOSED')
    while (fail === undefined) await sleep(1)
    const closing = walrus.close()
    fail(new Error('an actor has stopped'))
    await Promise.all([ended, closing])
    await attached.close()
    expect(retryMs).not.toHaveBeenCalled()
    expect(consumer.stats().failed).toBe(0)
  })

  test.each(['log', 'entities'])('or the entities (%s) fails no attempt of a subscription', (what) =>
    withTestKit(async (kit) => {
      const definition = defineJournaledActor<{ onRecords(): Promise<void> }, number, number>({
        initial: 0,
        apply: () => 0,
        commands: () => ({ onRecords: () => kit.sleep(100) }),
      })
      const states = await kit.walrus.entities(definition, { topic: 'states', partitions: 1 })
      const jobs = await jobsOf(kit.walrus)
      for (const value of ['a', 'b', 'c']) await jobs.append(value, { key: 'key' })
      const subscription = await kit.walrus.subscribe(jobs, states, { group: 'g' })
      await kit.advance(50)
      if (what === 'entities') await kit.until(Promise.all([states.close(), subscription.ended]))
      await kit.restart()
      expect(await subscription.ended).toMatchObject({ reason: 'closed' })
      expect([subscription.stats().handled, await failedAttempts(kit.walrus)]).toEqual([1, 0])
    }),
  )

  test('fails no attempt of a reminder', () =>
    withTestKit(async (kit) => {
      const warnings = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
      onTestFinished(() => warnings.mockRestore())
      const ringsMs: number[] = []
      const definition = defineJournaledActor<{ set(): void; ring(): Promise<void> }, number, number>({
        initial: 0,
        apply: () => 0,
        commands: (_context, { remind }) => ({
          set: () => void remind('x', { afterMs: 1000 }).ring(),
          async ring() {
            if (ringsMs.push(Date.now()) > 1) return
            await kit.sleep(100)
            throw new Error('an actor has stopped')
          },
        }),
      })
      const open = () => kit.walrus.entities(definition, { topic: 'diaries', partitions: 1 })
      await kit.until((await open()).get('a').ask.set())
      await kit.advance(1050)
      await kit.restart()
      await open()
      await kit.advance(10)
      expect(ringsMs).toHaveLength(2)
    }))
})

describe('a consumer that finishes its calls', () => {
  const stops = {
    deadlineMs: (consumer: { close(options: object): unknown }) => void consumer.close({ deadlineMs: 2 * HOUR_MS }),
    signal: (_consumer: unknown, stopping: AbortController) => stopping.abort(),
  }

  /** Each job's value is its duration in hours. */
  function worker(kit: TestKit, jobs: Topic<string>, calls: string[], name: string, options = {}) {
    const consumer = jobs.consumer('g', options)
    const handle: Deliver<string> = ({ value, partition }) => {
      calls.push(`${name}:${partition}`)
      return kit.sleep(Number(value) * HOUR_MS)
    }
    return { consumer, ended: consumer.each(handle, { parallel: 4, deadLetters: 'dead' }).catch(() => {}) }
  }

  test.each(['deadlineMs', 'signal'] as const)('releases each partition as soon as it has none (%s)', (how) =>
    withTestKit(async (kit) => {
      const jobs = await jobsOf(kit.walrus, 3)
      await jobs.producer({ partition: 0 }).append('1')
      await jobs.producer({ partition: 1 }).append('0.5')
      const calls: string[] = []
      const stopping = new AbortController()
      const old = worker(kit, jobs, calls, 'old', { signal: stopping.signal })
      await kit.settle()
      stops[how](old.consumer, stopping)
      await kit.settle()
      for (const partition of [0, 1, 2]) await jobs.producer({ partition }).append('0')
      worker(kit, jobs, calls, 'new')
      await kit.settle()
      expect(calls.splice(0).sort()).toEqual(['new:2', 'old:0', 'old:1'])
      await kit.advance(HOUR_MS / 2)
      expect(calls.splice(0)).toEqual(['new:1'])
      await kit.until(old.ended, HOUR_MS)
      await kit.settle()
      expect(calls).toEqual(['new:0'])
    }),
  )

  test('releases its idle partitions on one host too', async () => {
    const jobs = await jobsOf(await openLog(temporaryDirectory()), 4)
    await jobs.producer({ partition: 0 }).append('long')
    const [old, next] = [jobs.consumer('g'), jobs.consumer('g')]
    const calls: string[] = []
    const handle: Deliver<string> = ({ value }) => calls.push(value) && value === 'long' && never()
    const ended = [old.each(handle), next.each(handle)]
    while (calls.length === 0) await sleep(1)
    const busy = old.stats().running > 0 ? old : next
    const closing = busy.close({ deadlineMs: HOUR_MS })
    for (const partition of [1, 2, 3]) await jobs.producer({ partition }).append('short')
    while (calls.length < 4) await sleep(1)
    await Promise.all([old.close(), next.close(), closing, ...ended])
  })

  test.each([
    ['its signal', (signal: AbortSignal) => signal.reason, 0],
    ['an error that its signal has caused', ({ reason: cause }: AbortSignal) => new Error('aborted', { cause }), 0],
    ['CLOSED', () => new WalrusError('CLOSED', 'another log is closed'), 0],
    ['any other error', () => new Error('no'), 1],
  ])('counts a failure by %s only if the record is at fault', (_what, errorOf, failed) =>
    withTestKit(async (kit) => {
      const jobs = await jobsOf(kit.walrus)
      await jobs.append('job')
      const stopping = new AbortController()
      const { signal } = stopping
      const handle = () => aborted(signal).then(() => Promise.reject(errorOf(signal)))
      const ended = jobs.consumer('g', { signal }).each(handle, { deadLetters: 'dead' })
      await kit.settle()
      stopping.abort()
      expect(await kit.until(ended.catch((error) => error))).toBe(signal.reason)
      await kit.settle()
      expect(await failedAttempts(kit.walrus)).toBe(failed)
    }),
  )
})
