// The corners of hooks, bulk retries and replacement. packages/cluster/test/queue/failed-jobs.test.ts has their usual course on each kind of log.

import { createHash } from 'node:crypto'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { type JobInfo, NonRetryableError, withTestKit } from '#actors/index.js'
import { groupOf } from '#actors/log/common/error-patterns.js'
import { ON_FAILED, type Outcome } from '#actors/log/queue/protocol/messages.js'
import { FailureGroups, selectorOf } from '#actors/log/queue/service/error-groups.js'
import { CONFIRM_MS, DELIVERIES_MAX } from '#actors/log/queue/service/job-notices.js'
import { expectRefusal, openInlineLog, openLog, temporaryDirectory, untilPasses } from '../log/fixture.js'
import { grantsOf, never, ServiceWorld } from './service-world.js'

const fail = (message: unknown): never => {
  throw new Error(String(message))
}

function noteWarnings(): string[] {
  const messages: string[] = []
  const spy = vi.spyOn(process, 'emitWarning').mockImplementation((warning) => void messages.push(String(warning)))
  onTestFinished(() => spy.mockRestore())
  return messages
}

test('a bad argument is refused before anything is written', () =>
  withTestKit(async ({ walrus }) => {
    const queue = await walrus.queue('jobs')
    const calls: [field: string, call: () => unknown][] = [
      ['keepFailedMax', () => walrus.queue('jobs', { keepFailedMax: 500_001 })],
      ['onFailed', () => queue.work(fail, { onFailed: 'log' as never })],
      ['onDone', () => queue.work(fail, { onDone: {} as never })],
      ['id', () => queue.add(1, { replace: true })],
      ['id', () => queue.addAll([{ input: 1 }, { input: 2, replace: true }])],
      ['replace', () => queue.add(1, { id: 'a', replace: 1 as never })],
      ['overlap', () => queue.add(1, { id: 'a', overlap: 'skip' })],
      ['overlap', () => queue.add(1, { id: 'a', everyMs: 5, overlap: 'queue' as never })],
      ['replace', () => queue.add(1, { id: 'a', everyMs: 5, replace: false })],
      ['tenant', () => queue.clear('failed', { tenant: 'acme' } as never)],
      ['error', () => queue.clear('failed', { error: 'down' } as never)],
      ['options', () => queue.clear('done', 86_400_000 as never)],
      ['tenant', () => queue.pause({ tenant: 'acme' } as never)],
      ['tenant', () => queue.counts({ tenant: 'acme' } as never)],
      ['afterMs', () => queue.addAll([{ input: 1 }], { afterMs: 5 } as never)],
      ['id', () => queue.remove(7 as never)],
      ['error', () => queue.retryAll({ error: '' })],
      ['error', () => queue.retryAll({ error: /down/ as never })],
      ['message', () => queue.retryAll({ message: 'down' } as never)],
      ['tenant', () => queue.retryAll({ tenant: '' })],
      ['state', () => queue.jobs('dead' as never).next()],
      ['transaction', () => queue.addIn(undefined as never, 1)],
      ['replace', () => walrus.transaction((tx) => void queue.addIn(tx, 1, { id: 'a', replace: true } as never))],
    ]
    for (const [field, call] of calls) await expectRefusal(Promise.resolve().then(call), 'INVALID_ARGUMENT', { field })
    expect([queue.topic.offsets()[0].next, await queue.schedules()]).toEqual([0, []])
  }))

test('a subclass of NonRetryableError gives up too, and its job gets a dead letter and one call of the hook', () =>
  withTestKit(async (kit) => {
    class Declined extends NonRetryableError {}
    const [queue, heard] = [await kit.walrus.queue('jobs'), [] as JobInfo[]]
    const options = { retryMs: () => 10, deadLetters: 'letters', onFailed: (job: JobInfo) => heard.push(job) }
    queue.work(() => Promise.reject(new Declined('card', { cause: new Error('bank') })), options)
    await queue.add(1)
    await kit.advance(1000)
    expect(heard).toMatchObject([{ attempts: 1, error: 'NonRetryableError: card (Error: bank)' }])
    expect((await kit.walrus.topic('letters')).offsets().reduce((sum, { next }) => sum + next, 0)).toBe(1)
  }))

test('a worker warns once of its hooks', () =>
  withTestKit(async (kit) => {
    const warnings = noteWarnings()
    const queue = await kit.walrus.queue('jobs')
    queue.work(fail, { onFailed: () => never })
    for (const id of ['a', 'b', 'c']) await queue.add(1, { id })
    await kit.advance(60_000)
    expect(warnings).toEqual([expect.stringMatching(/^onFailed has not ended within 30 s for job "a" of queue jobs/)])
  }))

test('a hook hears of a timeout, and may retry or remove its own job', async () => {
  const [queue, heard] = [await (await openLog()).queue('jobs'), [] as string[]]
  const onFailed = async ({ id, error }: JobInfo): Promise<unknown> =>
    heard.push(error!) === 1 ? queue.retry(id) : queue.remove(id)
  queue.work(() => never, { timeoutMs: 10, onFailed })
  await queue.add(1, { id: 'a' })
  await untilPasses(async () => expect([heard.length, await queue.get('a')]).toEqual([2, undefined]))
  expect(heard).toEqual(Array(2).fill(expect.stringContaining('HANDLER_TIMEOUT')))
})

test('a retry waits only seconds for a hook whose worker has closed', () =>
  withTestKit(async ({ walrus, advance }) => {
    const queue = await walrus.queue('jobs')
    const onFailed = vi.fn(() => never)
    const worker = queue.work(fail, { onFailed })
    await queue.add('down', { id: 'a' })
    await advance(100)
    expect(onFailed).toHaveBeenCalledOnce()
    await worker.close()
    const retried = queue.retry('a')
    await advance(6000)
    expect([await retried, (await queue.get('a'))?.state]).toEqual([true, 'waiting'])
  }))

test('a redriven letter of a replacement replaces no unfinished job', async () => {
  const world = new ServiceWorld()
  const offsets = [world.add({ id: 'a' }), world.add({ id: 'a', replace: true, isRedriven: true })]
  expect(await world.ask({ op: 'areNew', offsets })).toEqual([true, false])
})

test.each([
  [
    'Error: connect ECONNREFUSED 10.0.0.7:25 [code ECONNREFUSED]',
    'Error: connect ECONNREFUSED 10.0.0.7:25 [code ECONNREFUSED]',
  ],
  ['Error: connecting to db2.internal:5432 took 3001 ms', 'Error: connecting to db2.internal:5432 took … ms'],
  ['Error: no answer from https://api2.example.org/users/17', 'Error: no answer from https://api2.example.org…'],
  ['Error: no answer from https://ada:pw1@example.org/', 'Error: no answer from …'],
  ['Error: reset by 10.0.0.7:51234', 'Error: reset by …'],
  ['Error: no such address "ann@example.com" (user=u17)', 'Error: no such address "…" (user=…)'],
  ['Error: HTTP 503 after 1200 ms\nsecond line', 'Error: HTTP 503 after … ms'],
  ['Error: the mail server answered 503.', 'Error: the mail server answered 503.'],
  ['Error: 550 5.1.1 <ann@example.com>: no such address', 'Error: 550 … no such address'],
  ['Error: no user 503', 'Error: no user …'],
  ['Error: status 4041, id 0b9e-77aa', 'Error: status …, id …'],
  ['Error: \nInvalid `user.create()` in a.js:17\n  Unique failed', 'Error: Invalid `user.create()` in … Unique failed'],
  ['ZodError: [\n  { "code": "too_big" }', 'ZodError: [ { "code": "too_big" }'],
  ['S3ServiceException: denied for u17', 'S3ServiceException: denied for …'],
  ['Error: upstream failed (401) with {"status":503,"id":17}', 'Error: upstream failed (401) with {"status":503,"id"…'],
  ['Error: ffmpeg exited with code 137 for 17.mp4', 'Error: ffmpeg exited with code 137 for …'],
])('errors are grouped without their particulars: %s', (error, group) => expect(groupOf(error)).toBe(group))

/** Also checks that the largest groups select exactly the errors that they have counted. */
function grouped(errors: string[]) {
  const collected = new FailureGroups()
  for (const error of errors) collected.add({ group: groupOf(error), count: 1, firstMs: 0, lastMs: 0, error, id: null })
  const { groups, others } = collected.finish()
  for (const { group, variants, count } of groups.slice(0, 10)) {
    const isSelected = selectorOf({ group, variants })
    expect(errors.filter((error) => isSelected([error, null])).length, group).toBe(count)
  }
  expect(groups.reduce((sum, { count }) => sum + count, others)).toBe(errors.length)
  return groups.map(({ group, count }) => [group, count])
}

const times = (length: number, errorOf: (n: number) => string): string[] => Array.from({ length }, (_, n) => errorOf(n))

const idOf = (n: number, length: number, isLowerCase = false): string => {
  const id = createHash('sha256').update(String(n)).digest('base64').replace(/\W/g, '').slice(0, length)
  return isLowerCase ? id.toLowerCase() : id
}

test.each<[number, (n: number) => string, string]>([
  [1000, (n) => `HTTP 503 for request req_${idOf(n, 12)}`, 'HTTP 503 for request …'],
  [
    1000,
    (n) => `request ${idOf(n, 6, true)} ${n} timed out (id="${idOf(-n, 8, true)}")`,
    'request … timed out (id="…")',
  ],
  [1000, (n) => `no file ${n} /tmp/${idOf(n, 6, true)}/in.mov here`, 'no file … here'],
  [1000, (n) => `x-amz-id: ${idOf(n, 8)}==`, 'x-amz-id: …'],
  [40_000, (n) => `the request ${idOf(n, 7, true)} has failed`, 'the request … has failed'],
])('%i errors are one group, although some of their ids have no digit', (length, errorOf, pattern) =>
  expect(grouped(Array.from({ length }, (_, n) => `Error: ${errorOf(n)}`))).toEqual([[`Error: ${pattern}`, length]]),
)

test('a frequent word, a code, a status and a word of another length are causes of their own', () => {
  const words = [
    'abcdefgh',
    'ECONNRESET',
    'NO_QUORUM',
    '503',
    'unauthorized',
    'abcdefg1 twice',
    'undefined',
    'undefined',
  ]
  const errors = [...times(100, (n) => `req_x${100 + n}`), ...words].map(
    (word) => `Error: the upstream answered ${word}`,
  )
  expect(grouped(errors).map(([, count]) => count)).toEqual([101, 2, 1, 1, 1, 1, 1])
})

test('neither a small group nor one with a count takes a variant', () => {
  expect(grouped([...times(9, (n) => `no user u${n}x`), 'no user abc'])).toHaveLength(2)
  expect(grouped([...times(50, (n) => `retried ${100 + n} times`), 'retried many times'])).toHaveLength(2)
})

test('a group selects no variant that another has counted, or that is too frequent to be listed', () => {
  const copies = [...times(15, (n) => `copy file${n} to backup`), ...times(12, (n) => `copy report to disk${n}`)]
  expect(grouped([...copies, 'copy report to backup', 'copy report to shelf']).map(([, count]) => count)).toEqual([
    16, 13,
  ])
  const pairs = times(2400, (n) => `no user ${idOf(n >> 1, 6).replace(/\d/g, 'x')}`)
  expect(grouped([...times(50, (n) => `no user user${n}`), 'no user nobody', ...pairs])[0]).toEqual(['no user …', 51])
})

describe('the service', () => {
  const IDLE = { running: [], ending: [], knowsSuspects: false, takesSuspect: false, knowsBlocks: true }
  const take = (worker: number, sequence: number, parallel: number, hooks = 0) =>
    ({ op: 'take', worker, sequence, parallel, hooks, ...IDLE }) as const

  /** Worker 1 fails these jobs, and leaves without calling its hook. */
  async function failed(...ids: string[]): Promise<ServiceWorld> {
    const world = new ServiceWorld()
    await world.ask({ op: 'configure', settings: { keepFailedMs: 0 } })
    world.add(...ids.map((id) => ({ id })))
    const grants = grantsOf(await world.ask(take(1, 1, ids.length, ON_FAILED)))
    const outcomes = grants.map(([job]): Outcome => [job, 1, 'failed', 0, ['no', null]])
    expect(await world.ask({ op: 'report', worker: 1, outcomes, progress: [], hooks: ON_FAILED })).toHaveLength(
      ids.length,
    )
    await world.ask({ op: 'leave', worker: 1, isCrash: true })
    return world
  }
  const noticed = async (world: ServiceWorld, worker: number, sequence = 1): Promise<string[]> =>
    (await world.ask(take(worker, sequence, 0, ON_FAILED)))!.notices?.map(({ record }) => record![0]) ?? []

  test('gives up on a notice that keeps ending its workers, and on no other', async () => {
    const world = await failed('poison', 'healthy')
    const deliveries: string[] = []
    for (let worker = 2; worker < 2 + DELIVERIES_MAX + 2; worker++) {
      const { notices = [] } = (await world.ask(take(worker, 1, 0, ON_FAILED)))!
      const ids = notices.map(({ record }) => record![0])
      const heard = ids.includes('poison') ? [] : notices.map(({ job, timeMs }): [number, number] => [job, timeMs])
      deliveries.push(ids.join('+'))
      await world.ask({ op: 'report', worker, outcomes: [], progress: [], heard })
      await world.ask({ op: 'leave', worker, isCrash: true })
    }
    expect(deliveries.filter((ids) => ids.includes('poison'))).toHaveLength(DELIVERIES_MAX)
    expect(deliveries.filter((ids) => ids === 'healthy')).toHaveLength(1)
    expect([world.log.entries.at(-1)!.entry!.jobs, world.warnings]).toEqual([
      0,
      [expect.stringContaining('given up calling onFailed')],
    ])
  })

  test('delivers a notice again if a living worker does not confirm it', async () => {
    const world = await failed('a')
    expect(await noticed(world, 2)).toEqual(['a'])
    void world.send({ op: 'beat', worker: 2, host: 'host', pid: 1 })
    const startMs = world.clock.nowMs()
    expect(await noticed(world, 2, 2)).toEqual(['a'])
    expect(world.clock.nowMs() - startMs).toBeCloseTo(CONFIRM_MS, -3)
  })

  test.each([
    [6.9, ['a']],
    [7.1, []],
  ])('keeps the notice of an expired job for a week without a hook: %f days', async (days, ids) => {
    const world = await failed('a')
    await world.clock.pass(days * 86_400_000)
    expect(await noticed(world, 2)).toEqual(ids)
  })

  test('cancels no replacement when a request is repeated late', async () => {
    const world = new ServiceWorld()
    const cancel = { op: 'cancel', id: 'a', job: world.add({ id: 'a' }) } as const
    expect(await world.ask(cancel)).toBe(true)
    world.add({ id: 'a', replace: true })
    expect([await world.ask(cancel), (await world.ask({ op: 'get', id: 'a' }))!.state]).toEqual([false, 'waiting'])
  })

  test('holds back the replacement of a job that its predecessor has started under an offer', async () => {
    const world = new ServiceWorld()
    await world.ask(take(1, 1, 1))
    const waiting = world.send(take(1, 2, 1))
    await world.ask({ op: 'configure', settings: { keepMs: 5 } })
    world.faultOf = (call) => (call === 'append' ? 'fail' : undefined)
    const job = world.add({ id: 'a' })
    // The entry with its start is never written.
    await world.clock.run(waiting.catch(() => {}))
    world.crash()
    world.faultOf = () => undefined
    world.add({ id: 'a', replace: true })
    expect(grantsOf(await world.ask(take(2, 1, 1)))).toEqual([])
    await world.ask({ op: 'report', worker: 1, outcomes: [[job, 2, 'done', 0, null]], progress: [] })
    expect(grantsOf(await world.ask(take(2, 2, 1)))).toHaveLength(1)
  })
})

test('a read-only log foresees replacements and skipped occurrences, and groups failures', async () => {
  const directory = temporaryDirectory()
  const queue = await (await openInlineLog(directory)).queue('jobs')
  const worker = queue.work(fail, { onFailed() {} })
  await expect(queue.result((await queue.add('no 17')).id)).rejects.toThrow('no 17')
  await worker.close()
  for (const input of [1, 2]) await queue.add(input, { id: 'a', replace: true })
  await queue.add(3, { id: 'sync', everyMs: 10, overlap: 'skip' })
  const { next } = queue.topic.offsets()[0]
  await untilPasses(() => expect(queue.topic.offsets()[0].next).toBeGreaterThan(next + 3))
  const seen = await (await openInlineLog(directory, { readOnly: true })).queue('jobs')
  expect((await seen.list('waiting')).map(({ input }) => input)).toEqual([2, 3])
  expect((await seen.admin.failures()).groups).toMatchObject([
    { group: 'Error: no …', count: 1, error: 'Error: no 17' },
  ])
  for (const call of [seen.remove('a'), seen.retryAll(), seen.add(1, { id: 'a', replace: true })])
    await expectRefusal(call, 'READ_ONLY')
})

test('retryAll and jobs go through many pages, and other calls are answered between them', {
  tags: 'deep',
}, async () => {
  const count = 30_000
  const queue = await (await openInlineLog()).queue('jobs')
  await queue.addAll(Array.from({ length: count }, (_, input) => ({ input })))
  const worker = queue.work((n) => fail(n % 3 === 0 ? 'server is down' : `no user ${n}`), {
    parallel: 1000,
    onFailed() {},
  })
  await untilPasses(async () => expect((await queue.counts()).failed).toBe(count))
  await worker.close()
  expect((await queue.admin.failures()).groups.map((group) => group.count)).toEqual([20_000, 10_000])
  const retrying = queue.retryAll({ error: 'server is down' })
  const between = new Set<number>()
  for (let waiting = 0; waiting < count / 3; between.add(waiting)) waiting = (await queue.counts()).waiting
  expect([await retrying, between.size > 5]).toEqual([count / 3, true])
  const inputs = new Set<unknown>()
  for await (const { id, input } of queue.jobs('failed')) if (inputs.add(input).size % 100 === 0) await queue.remove(id)
  expect([inputs.size, await queue.retryAll()]).toEqual([20_000, 19_800])
})
