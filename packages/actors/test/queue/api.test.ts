import { AsyncLocalStorage } from 'node:async_hooks'
import { once } from 'node:events'
import { describe, expect, test } from 'vitest'
import { type JobQueue, type QueueOptions, type TestKit, Walrus, withTestKit } from '#actors/index.js'
import { expectRefusal } from '../log/fixture.js'
import { activeTraceId, Sdk } from '../tracing/sdk.js'

const MIB = 1024 * 1024

const withQueue = (check: (queue: JobQueue, kit: TestKit) => Promise<void>, options?: QueueOptions): Promise<void> =>
  withTestKit(async (kit) => check(await kit.walrus.queue('jobs', options), kit))

describe('a bad argument is refused before anything is written', () => {
  test('by walrus.queue', () =>
    withTestKit(async ({ walrus }) => {
      const bad = {
        concurrency: [0, 1.5, '2', null],
        concurrencyPerTenant: [0, Number.NaN],
        ratePerSecond: [0, -1, Number.NaN],
        keepMs: [-1, '1d'],
        keepFailedMs: [Number.NaN],
        keepMax: [-1, 500_001, Number.POSITIVE_INFINITY],
        codec: ['xml'],
        durability: ['always'],
        partitions: [2],
      }
      for (const [field, values] of Object.entries(bad))
        for (const value of values)
          await expectRefusal(walrus.queue('jobs', { [field]: value }), 'INVALID_ARGUMENT', { field })
      for (const name of ['', 'a/b', '__cursors', 7])
        await expectRefusal(walrus.queue(name as string), 'INVALID_ARGUMENT')
      expect(await walrus.topics()).toEqual([])
    }))

  test('by add and addAll', () =>
    withQueue(async (queue) => {
      const bad = {
        id: ['', 7, null, 'x'.repeat(257), '\ud800'],
        tenant: ['', 7, 'x'.repeat(257)],
        priority: [101, -101, 0.5, '1'],
        at: [new Date(Number.NaN), -1, 'tomorrow', Number.POSITIVE_INFINITY],
        afterMs: [-1, Number.NaN, Number.POSITIVE_INFINITY],
        retryMs: [1000, [-1], [Number.NaN], Array(2), Array(101).fill(1), () => 1],
        delay: [1000],
      }
      for (const [field, values] of Object.entries(bad)) {
        for (const value of values) {
          await expectRefusal(queue.add(1, { [field]: value }), 'INVALID_ARGUMENT', { field })
          await expectRefusal(queue.addAll([{ input: 1 }, { input: 2, [field]: value }]), 'INVALID_ARGUMENT', { field })
        }
      }
      for (const [options, field] of [
        [{ at: 1, afterMs: 1 }, 'afterMs'],
        [{ everyMs: 1000 }, 'id'],
        [{ id: 'job', cron: 'often' }, 'cron'],
        [{ id: 'job', everyMs: 0 }, 'everyMs'],
        [{ timeZone: 'UTC' }, 'timeZone'],
      ] as const)
        await expectRefusal(queue.add(1, options), 'INVALID_ARGUMENT', { field })
      for (const input of [undefined, Number.NaN]) {
        await expectRefusal(queue.add(input), 'INVALID_ARGUMENT')
        await expectRefusal(queue.addAll([{ input: 1 }, { input }]), 'INVALID_ARGUMENT')
      }
      for (const jobs of [{ input: 1 }, [{ input: 1 }, null], [{ input: 1 }, {}], [1]])
        await expectRefusal(queue.addAll(jobs as never), 'INVALID_ARGUMENT')
      expect([(await queue.topic.stats()).records, (await queue.topic.scheduled()).records]).toEqual([0, []])
    }))

  test('if an input is too large', () =>
    withQueue(
      async (queue) => {
        const input = new Uint8Array(64 * MIB)
        await expectRefusal(queue.add(input), 'RECORD_TOO_LARGE')
        await expectRefusal(queue.addAll([{ input: null }, { input }]), 'RECORD_TOO_LARGE')
        expect((await queue.topic.stats()).records).toBe(0)
      },
      { codec: 'bytes' },
    ))

  test('by the other calls', () =>
    withQueue(async (queue, { walrus, settle }) => {
      for (const call of ['get', 'result', 'cancel', 'retry'] as const)
        for (const id of [undefined, 7, { id: 'job' }, '\ud800'])
          await expectRefusal(queue[call](id as string), 'INVALID_ARGUMENT', { field: 'id' })
      await expectRefusal(queue.list('active' as never), 'INVALID_ARGUMENT', { field: 'state' })
      await expectRefusal(queue.list('done', { limit: 0 }), 'INVALID_ARGUMENT', { field: 'limit' })
      await expectRefusal(queue.clear('running' as never), 'INVALID_ARGUMENT', { field: 'state' })
      await expectRefusal(() => queue.work('handler' as never), 'INVALID_ARGUMENT', { field: 'handle' })
      const bad = { parallel: 0, timeoutMs: 0, retryMs: 1000, deadLetters: 'jobs', concurrency: 2 }
      for (const [field, value] of Object.entries(bad))
        await expectRefusal(() => queue.work(() => {}, { [field]: value }), 'INVALID_ARGUMENT', { field })
      await expectRefusal(walrus.queue('jobs', { codec: 'utf8', concurrency: 1 }), 'TOPIC_MISMATCH')
      await walrus.topic('orders', { codec: 'json' })
      await expectRefusal(walrus.queue('orders'), 'TOPIC_MISMATCH', { field: 'owner' })
      await settle()
      expect((await queue.topic.stats()).records).toBe(0)
    }))
})

describe('a handler', () => {
  test("sees no async context of the worker's start, of an add, or of another job", () =>
    withQueue(async (queue, { sleep, advance }) => {
      const storage = new AsyncLocalStorage<string>()
      const seen: unknown[] = []
      const note = (): undefined => void seen.push(storage.getStore())
      async function handle(): Promise<void> {
        note()
        storage.enterWith('an earlier job')
        await sleep(1)
        throw new Error('no')
      }
      const retryMs = (attempt: number) => note() ?? (attempt === 1 ? 1 : undefined)
      const worker = storage.run('the start', () => queue.work(handle, { retryMs }))
      await storage.run('a request', () => queue.addAll([{ input: 1 }, { input: 2 }, { input: 3 }]))
      storage.run('another request', () => {
        worker.parallel = 3
      })
      await advance(1000)
      storage.disable()
      expect(seen).toEqual(Array(12).fill(undefined))
    }))

  test('continues the trace of its add through a delay, a retry and a redrive, and no other trace', () =>
    withQueue(async (queue, { walrus, advance }) => {
      const sdk = new Sdk()
      const traces: Record<string, unknown[]> = { single: [], listed: [], untraced: [] }
      await sdk.request('start', () =>
        queue.work(
          (_input, { id }) => {
            traces[id].push(activeTraceId())
            if (id === 'single') throw new Error('no')
          },
          { retryMs: [1], deadLetters: 'dead' },
        ),
      )
      const single = await sdk.request('one', () => queue.add(1, { id: 'single', afterMs: 5 }))
      const listed = await sdk.request('two', () => queue.addAll([{ input: 2, id: 'listed' }]))
      await queue.add(3, { id: 'untraced' })
      await advance(1000)
      await sdk.request('operator', async () => (await walrus.topic('dead')).redrive())
      await advance(1000)
      expect(traces).toMatchObject({ single: Array(4).fill(single), listed: [listed] })
      expect(traces['untraced']).toSatisfy(([id]) => ![single, listed].includes(id))
      const ids = sdk.named('process jobs').map(({ attributes }) => attributes['messaging.message.id'])
      expect(new Set(ids)).toEqual(new Set(['single', 'listed']))
      expect(sdk.named('process jobs').map((span) => sdk.pathOf(span))).toContainEqual([
        'one',
        'append jobs',
        'process jobs',
      ])
    }))

  test.for([
    ['json', { a: [1, 'ü'] }, [null, 2]],
    ['msgpack', new Set([1, new Date(5)]), { at: new Date(7) }],
    ['utf8', 'grüß', ''],
    ['bytes', Uint8Array.of(0, 255), Uint8Array.of(7)],
  ] as const)('gets its input, and returns its result, in the codec %s', ([codec, input, result]) =>
    withQueue(
      async (queue, kit) => {
        const plain = (value: unknown) => (value instanceof Uint8Array ? Uint8Array.from(value) : value)
        const inputs: unknown[] = []
        queue.work((given, { id }) => {
          inputs.push(plain(given))
          return id === 'full' ? result : undefined
        })
        await queue.addAll([
          { input, id: 'full' },
          { input: null, id: 'none' },
        ])
        await kit.settle()
        await kit.crash()
        const reopened = await kit.walrus.queue('jobs')
        const job = (await reopened.get('full'))!
        expect([inputs, plain(job.input), plain(job.result)]).toEqual([[input, null], input, result])
        expect(plain(await reopened.result('full'))).toEqual(result)
        expect(await reopened.result('none')).toBeUndefined()
      },
      { codec },
    ),
  )

  test.for([
    ['is too large', 'x'.repeat(MIB + 1), /RECORD_TOO_LARGE.*store it elsewhere/],
    ['does not fit the codec', 7, /INVALID_ARGUMENT/],
  ] as const)('whose result %s fails its job, and does not repeat the work', ([, result, error]) =>
    withQueue(
      async (queue, { until }) => {
        queue.work((input) => (input === 'bad' ? result : 'x'.repeat(MIB)), { retryMs: [1] })
        const [bad, largest] = await queue.addAll([{ input: 'bad' }, { input: 'largest' }])
        await expect(until(queue.result(bad.id))).rejects.toThrow(error)
        expect(await queue.get(bad.id)).toMatchObject({ state: 'failed', attempts: 1 })
        expect(await queue.result(largest.id)).toHaveLength(MIB)
      },
      { codec: 'utf8' },
    ),
  )

  test('that is cancelled while it runs keeps its slot until it ends', () =>
    withQueue(async (queue, { sleep, advance }) => {
      queue.work(() => sleep(1000))
      const [first] = await queue.addAll([{ input: 1 }, { input: 2 }])
      await advance(1)
      await queue.cancel(first.id)
      await advance(998)
      expect(await queue.counts()).toMatchObject({ running: 1, waiting: 1 })
      await advance(1)
      expect(await queue.counts()).toMatchObject({ running: 1, waiting: 0, cancelled: 1 })
    }))
})

// The kit's services make no checks, so a request that is left open would stay so.
describe('a client closes at once', () => {
  test.for(['the host', 'an attached one'])('while a result waits: %s', (which) =>
    withTestKit(async ({ walrus, until, settle }) => {
      const client = which === 'the host' ? walrus : await Walrus.attach(walrus.handle())
      const queue = await client.queue('jobs')
      const refused = expectRefusal(queue.result((await queue.add(1)).id), 'CLOSED')
      await settle()
      await until(Promise.all([client.close(), refused]), 0)
    }),
  )

  test('after a result was aborted while another one waited', () =>
    withTestKit(async ({ walrus, until, settle }) => {
      const attached = await Walrus.attach(walrus.handle())
      const queue = await attached.queue('jobs')
      const [first, second] = await queue.addAll([{ input: 1 }, { input: 2 }])
      const controller = new AbortController()
      const ends = Promise.allSettled([queue.result(first.id, { signal: controller.signal }), queue.result(second.id)])
      controller.abort()
      await settle()
      await queue.cancel(second.id)
      expect(await ends).toMatchObject([{ reason: { name: 'AbortError' } }, { reason: { code: 'JOB_CANCELLED' } }])
      await until(attached.close(), 0)
    }))
})

describe('a worker', () => {
  test.for([Number.NaN, -1, Number.POSITIVE_INFINITY, '5'])(
    'whose retryMs returns %s fails the job, names it and its error, and goes on',
    (delay) =>
      withQueue(async (queue) => {
        queue.work((input) => input ?? Promise.reject(new Error('the printer is on fire')), {
          retryMs: () => delay as number,
        })
        await queue.addAll([
          { input: null, id: 'invoice-7' },
          { input: 'fine', id: 'next' },
        ])
        await expect(queue.result('invoice-7')).rejects.toMatchObject({ code: 'JOB_FAILED' })
        const { error } = (await queue.get('invoice-7'))!
        for (const part of ['retryMs', 'invoice-7', 'the printer is on fire']) expect(error).toContain(part)
        expect(await queue.result('next')).toBe('fine')
      }),
  )

  test("whose retryMs throws keeps the handler's error", () =>
    withQueue(async (queue) => {
      const retryMs = (): never => {
        throw new TypeError('no headers')
      }
      queue.work(() => Promise.reject(new Error('the printer is on fire')), { retryMs })
      const { id } = await queue.add(1)
      const { message } = (await queue.result(id).catch((error) => error)) as Error
      for (const part of ['no headers', 'the printer is on fire']) expect(message).toContain(part)
    }))

  test('follows changes of parallel, and aborts nothing for them', () =>
    withQueue(async (queue, { sleep, advance }) => {
      const worker = queue.work((_input, { signal }) => sleep(1000).then(() => signal.aborted))
      await queue.addAll(Array(20).fill({ input: null }))
      const running: number[] = []
      for (const [parallel, ms] of [
        [1, 0],
        [4, 0],
        [2, 0],
        [2, 1000],
        [0, 1000],
        [3, 0],
      ]) {
        worker.parallel = parallel
        await advance(ms)
        running.push((await queue.counts()).running)
      }
      expect(running).toEqual([1, 4, 4, 2, 0, 3])
      expect((await queue.list('done')).map(({ result }) => result)).toEqual(Array(6).fill(false))
      for (const parallel of [-1, 1.5, 10_001, '2'])
        await expectRefusal(() => Object.assign(worker, { parallel }), 'INVALID_ARGUMENT', { field: 'parallel' })
      expect(worker.parallel).toBe(3)
    }))

  test('makes no failure or dead letter when its log closes', () =>
    withQueue(async (queue, kit) => {
      const { walrus } = kit
      const topic = await walrus.topic('out', { codec: 'json' })
      queue.work(
        async (input, { signal }) => {
          if (input === 'listens') await once(signal, 'abort').then(() => Promise.reject(new Error('interrupted')))
          for (;;) await kit.sleep(100).then(() => topic.append(1))
        },
        { parallel: 4, deadLetters: 'dead' },
      )
      await queue.addAll(['listens', 'appends', 'listens', 'appends', 'listens'].map((input) => ({ input })))
      await kit.advance(250)
      await kit.restart()
      const jobs = await (await kit.walrus.queue('jobs')).list('waiting')
      expect(jobs.map(({ attempts, error }) => [attempts, error])).toEqual(Array(5).fill([0, undefined]))
      expect((await kit.walrus.topics()).map(({ name }) => name)).toEqual(['jobs', 'out'])
    }))
})
