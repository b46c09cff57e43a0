// Each attempt is counted once, and published once. packages/cluster/test/queue/kills.test.ts counts them across processes.

import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { expect, onTestFinished, test } from 'vitest'
import { type JobAttempt, type JobInfo, NonRetryableError, type TestKit, Walrus, withTestKit } from '#actors/index.js'
import { TIMED_OUT } from '#actors/log/queue/protocol/messages.js'
import { AttemptCounts } from '#actors/log/queue/service/attempt-counts.js'
import { JobTable } from '#actors/log/queue/service/job-table.js'
import { openInlineLog, temporaryDirectory, workerUrl } from '../log/fixture.js'
import { Script } from './script.js'

const MINUTE_MS = 60_000
const DAY_MS = 1440 * MINUTE_MS
const NONE = { done: 0, retried: 0, failed: 0, postponed: 0, released: 0, cancelled: 0, crashed: 0 }
const never = (): Promise<never> => new Promise(() => {})

function published(): JobAttempt[] {
  const attempts: JobAttempt[] = []
  const note = (attempt: unknown): void => void attempts.push(attempt as JobAttempt)
  subscribe('walrus-log:job:attempt', note)
  onTestFinished(() => void unsubscribe('walrus-log:job:attempt', note))
  return attempts
}

const attemptsOf = async ({ walrus }: Pick<TestKit, 'walrus'>) =>
  (await (await walrus.queue('jobs')).admin.status()).stats.attempts!

test('the counts and the channel agree on every outcome', () =>
  withTestKit(async (kit) => {
    const attempts = published()
    const queue = await kit.walrus.queue<string>('jobs')
    const [flaky, fatal] = [new Error('flaky'), new NonRetryableError('fatal')]
    const worker = queue.work(
      (input, { attempt, signal, postpone }) => {
        if (input === 'flaky' && attempt === 1) throw flaky
        if (input === 'fatal') throw fatal
        if (input === 'later') return postpone(DAY_MS)
        if (input === 'cancelled') return new Promise((resolve) => signal.addEventListener('abort', resolve))
        return input === 'endless' ? never() : 1
      },
      { parallel: 5, retryMs: [1000], onFailed() {} },
    )
    await queue.addAll(
      ['flaky', 'fatal', 'later', 'cancelled', 'endless'].map((id) => ({ id, input: id, tenant: 't' })),
    )
    await kit.advance(2000)
    await queue.cancel('cancelled')
    await kit.advance(1000)
    await worker.close()
    const common = { queue: 'jobs', tenant: 't', attempt: 1, durationMs: expect.any(Number) }
    expect(attempts.toSorted((one, other) => one.id.localeCompare(other.id))).toStrictEqual([
      { ...common, id: 'cancelled', outcome: 'cancelled' },
      { ...common, id: 'endless', outcome: 'released', durationMs: expect.closeTo(3000, -2) },
      { ...common, id: 'fatal', outcome: 'failed', error: fatal },
      { ...common, id: 'flaky', outcome: 'retried', error: flaky, delayMs: 1000 },
      { ...common, id: 'flaky', outcome: 'done', attempt: 2 },
      { ...common, id: 'later', outcome: 'postponed', delayMs: DAY_MS },
    ])
    const { outcomes, ran } = await attemptsOf(kit)
    expect(outcomes).toEqual({ done: 1, retried: 1, failed: 1, postponed: 1, released: 1, cancelled: 1, crashed: 0 })
    expect(ran.count).toBe(5)
  }))

test('the histograms, a job and its hook have the time waited and the time run', () =>
  withTestKit(async (kit) => {
    const queue = await kit.walrus.queue('jobs')
    await queue.add(1, { id: 'a', afterMs: MINUTE_MS })
    await kit.advance(MINUTE_MS + 20_000)
    const heard: JobInfo[] = []
    let finish = (_result: number): void => {}
    const finishing = new Promise((resolve) => {
      finish = resolve
    })
    queue.work(() => finishing, { onDone: (job) => heard.push(job) })
    await kit.advance(3000)
    finish(1)
    await kit.settle()
    const { waited, ran } = await attemptsOf(kit)
    const firstBound = ({ buckets }: typeof ran) => buckets.find(({ count }) => count === 1)?.seconds
    expect([waited.sumSeconds, firstBound(waited), waited.buckets.at(-1)!.count]).toEqual([
      expect.closeTo(20, 0),
      60,
      1,
    ])
    expect([ran.sumSeconds, firstBound(ran)]).toEqual([expect.closeTo(3, 0), 5])
    const job = await queue.get('a')
    expect(job?.durationMs).toBeCloseTo(3000, -2)
    expect(heard).toEqual([job])
  }))

test('the counts last through crashes and expiry, and tell a repeated crash from a single one', () =>
  withTestKit(async (kit) => {
    let queue = await kit.walrus.queue('jobs', { keepMs: 0 })
    const work = () => queue.work((input) => (input === 'bad' ? never() : 1), { parallel: 100 })
    await queue.addAll([{ input: 'bad' }, ...Array(200).fill({ input: 'good' })])
    for (const crashed of [1, 2]) {
      work()
      await kit.advance(10_000)
      await kit.crash()
      queue = await kit.walrus.queue('jobs')
      expect(await attemptsOf(kit)).toMatchObject({
        outcomes: { ...NONE, done: 200, crashed },
        repeatedCrashes: crashed - 1,
      })
    }
  }))

test('jobs on threads are counted and published, and a read-only log has the counts', async () => {
  const [attempts, dir, directory] = [published(), temporaryDirectory(), temporaryDirectory()]
  const walrus = await openInlineLog(dir)
  const queue = await walrus.queue('jobs')
  queue.work(workerUrl('job-handler'), { onFailed() {} })
  for (const kind of ['thread', 'exit']) {
    await queue.add({ kind, directory }, { id: kind })
    await Promise.allSettled([queue.result(kind)])
  }
  expect(attempts).toMatchObject([{ outcome: 'done' }, { outcome: 'failed', error: { code: 'HANDLER_CRASHED' } }])
  await using reader = await Walrus.open(dir, { readOnly: true })
  for (const log of [walrus, reader])
    expect((await attemptsOf({ walrus: log })).outcomes).toEqual({ ...NONE, done: 1, failed: 1 })
})

test('the counts by minute keep a day, also if the clock steps', () => {
  const counts = new AttemptCounts(undefined, new JobTable(), 0)
  const countAt = (nowMs: number, outcome: 'done' | 'failed' | 'retried' | 'postponed' = 'done', ranMs = 5) =>
    counts.count(1, outcome, 0, ranMs, 0, nowMs)
  countAt(1000 * DAY_MS)
  for (const [index, outcome] of (['done', 'failed', 'retried', 'postponed'] as const).entries())
    countAt(1000, outcome, 10 * (index + 1))
  expect(counts.recent(MINUTE_MS, 2000)).toEqual({
    sinceMs: 0,
    minutes: [{ startMs: 0, done: 1, failed: 1, retried: 1, ranMs: 30, longestMs: 20 }],
  })
  for (let nowMs = 0; nowMs <= 3 * DAY_MS; nowMs += MINUTE_MS) countAt(nowMs)
  expect([60 * MINUTE_MS, DAY_MS, 3 * DAY_MS].map((ms) => counts.recent(ms, 3 * DAY_MS).minutes.length)).toEqual([
    61, 1441, 1441,
  ])
})

test.for(['a deploy', 'a crash'])('the time that a job has run before %s does not count as waiting', (end) =>
  withTestKit(async (kit) => {
    const queue = await kit.walrus.queue('jobs')
    await queue.add(1)
    await kit.advance(3000)
    const worker = queue.work(never)
    await kit.advance(30 * MINUTE_MS)
    await (end === 'a crash' ? kit.crash() : worker.close())
    const reopened = await kit.walrus.queue('jobs')
    await reopened.counts()
    await kit.advance(10_000)
    expect((await reopened.admin.status()).stats.waitingSeconds).toBeCloseTo(10, 0)
    reopened.work(() => 1)
    await kit.advance(1000)
    expect((await attemptsOf(kit)).waited.sumSeconds).toBeCloseTo(13, 0)
  }),
)

test('after a restart, the counts by minute have the finished jobs that are kept', () =>
  withTestKit(async (kit) => {
    const queue = await kit.walrus.queue('jobs')
    queue.work((input) => input ?? Promise.reject(new Error('no input')), { onFailed() {} })
    await queue.addAll([1, 2, null].map((input) => ({ input })))
    await kit.advance(10 * MINUTE_MS)
    const recent = async () => (await (await kit.walrus.queue('jobs')).admin.status({ recentMs: DAY_MS })).recent!
    const before = await recent()
    await kit.crash()
    expect(before.minutes).toMatchObject([{ done: 2, failed: 1 }])
    expect(await recent()).toEqual({ sinceMs: Date.now(), minutes: before.minutes })
  }))

test('a job that has blocked its worker is counted once, with the time of its block', () => {
  const counts = new AttemptCounts(undefined, new JobTable(), 0)
  counts.count(1, 'released', 5, 9000, TIMED_OUT, 9005)
  counts.count(1, 'failed', 9010, 2, TIMED_OUT, 9012)
  const [outcomes, [waitedMs], [ranMs]] = counts.totals
  expect([outcomes, waitedMs, ranMs]).toEqual([[0, 0, 1], 10, 9000])
})

test('a slow disk makes no worker look blocked, but its own silence does', async () => {
  const world = new Script()
  await world.take({})
  world.beat()
  world.delayMs = (call) => (call === 'append' ? 6000 : 0)
  world.add({ id: 'a' })
  const taking = world.poll({})
  await world.clock.pass(100)
  const blockedMs = async () => (await world.ask({ op: 'status' })).workers[0].blockedMs
  expect(await blockedMs()).toBeUndefined()
  await taking
  world.delayMs = () => 0
  await world.clock.pass(6000)
  expect(await blockedMs()).toBeGreaterThanOrEqual(5000)
})
